#include "gateway/embedding/text_embedding.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <utility>

#include "gateway/catalog_check.h"
#include "gateway/core.h"
#include "gateway/embedder.h"
#include "gateway/fan_out.h"
#include "gateway/query/query_plan.h"
#include "gateway/read_requests.h"
#include "gateway/tenancy.h"
#include "model/cluster_version.h"
#include "model/derived_vectors.h"
#include "model/select.h"
#include "model/validation.h"
#include "model/vector_values.h"

namespace vectron::gateway {
namespace {

// Limits the distinct pairs of vector field and model in one request, which are embedded in turn.
constexpr size_t kTextGroupsMax = 2 * kVectorFieldsMax;
constexpr size_t kPointsPerLookup = 256;
constexpr std::chrono::seconds kOptionalWaitMax{5};  // See TextSlot::Need::kIfAvailable.

std::string DescribeField(std::string_view name) {
  return name.empty() ? "the unnamed vector field" : fmt::format("vector field '{}'", name);
}

bool AcceptsModel(const VectorConfig& field, std::string_view model) {
  return field.model.empty() || IsSameModel(field.model, model);
}

// Returns the model that embeds `input` for `field`.
StatusOr<std::string_view> ChooseModel(const VectorConfig& field, const TextInput& input) {
  if (field.is_sparse()) {
    return InvalidArgument(
        fmt::format("{} is sparse, and the only model for sparse vectors is qdrant/bm25",
                    DescribeField(field.name)));
  }
  if (field.is_multi()) {
    return InvalidArgument(
        fmt::format("{} holds multivectors, but an embedding model returns one vector per text",
                    DescribeField(field.name)));
  }
  if (field.model.empty() && input.model.empty()) {
    return InvalidArgument(
        fmt::format("text needs an embedding model, but {} has none: set 'model' beside 'text'",
                    DescribeField(field.name)));
  }
  if (!input.model.empty() && !AcceptsModel(field, input.model)) {
    return InvalidArgument(
        fmt::format("{} uses the embedding model '{}', and cannot be used with the model '{}'",
                    DescribeField(field.name), field.model, input.model));
  }
  return std::string_view(field.model.empty() ? input.model : field.model);
}

// Most models return components between -1 and 1, which uint8 would all store as 0.
Status CheckDatatype(Datatype datatype, const FieldModel& use, const Embeddings& vectors) {
  if (datatype != Datatype::kUint8) return OkStatus();
  for (const std::vector<float>& vector : vectors) {
    for (const float component : vector) {
      if (component >= 0 && component <= 255 && component == std::trunc(component)) continue;
      return InvalidArgument(fmt::format(
          "{} has the datatype uint8, which stores integers from 0 to 255, but the model '{}' "
          "returns values such as {}; use float16, or quantization to save memory",
          DescribeField(use.field), use.model, component));
    }
  }
  return OkStatus();
}

void CallEmbedder(const Core& core, EmbeddingRequest request, Callback<Embeddings> done) {
  Embedder* const embedder = core.options().embedder;
  if (embedder != nullptr) return embedder->Embed(std::move(request), std::move(done));
  done(InvalidArgument(
      fmt::format("cannot embed text with the model '{}': this server has no embedding models; "
                  "start it with --embedding-model, or send vectors",
                  request.model)));
}

// One call to Gateway::Embed.
class TextEmbedding {
 public:
  TextEmbedding(Core* core, std::string collection, std::vector<TextSlot> slots, TextRole role,
                RequestOptions options)
      : core_(*core),
        collection_(std::move(collection)),
        slots_(std::move(slots)),
        role_(role),
        options_(std::move(options)) {
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kNever, &options_.catalog);
    result_.memory = std::make_shared<MemoryCharge>(core_.BudgetOf(&options_));
  }

  Task<EmbedResult> Run() {
    VECTRON_CO_RETURN_IF_ERROR(co_await PlanWithCurrentMetadata());
    for (Group& group : groups_) {
      for (const VectorConfig* field :
           {group.field, FindTwin(view_->config.vectors, *group.field)}) {
        if (field != nullptr) (co_await CopyStoredVectors(group, *field)).IgnoreError();
      }
      const Status status = co_await EmbedGroup(&group);
      if (status.ok()) {
        result_.models.push_back(group.use);
      } else if (group.need == Need::kIfAvailable) {
        result_.failed_fields.push_back(group.use.field);
      } else {
        KeepForRetry();
        co_return status;
      }
    }
    co_return std::move(result_);
  }

 private:
  using Need = TextSlot::Need;

  // The texts that have the same vector field, model and need.
  struct Group {
    FieldModel use;
    const VectorConfig* field = nullptr;  // Points into `view_`.
    Need need = Need::kRequired;
    std::vector<const TextSlot*> slots = {};
    std::vector<const TextSlot*> sent = {};  // Those whose vectors the provider has computed.
  };

  Task<> PlanWithCurrentMetadata() {
    while (true) {
      const CatalogSnapshot::Resolution resolved =
          options_.catalog->Resolve(collection_, core_.routing());
      view_ = resolved.collection;
      const Status status = Plan();
      const Reason reason = ReasonOf(status);
      if (status.ok() || resolved.is_confirmed || options_.catalog->is_pinned() ||
          reason == Reason::kRateLimited || reason == Reason::kOverloaded) {
        co_return status;
      }
      // The rejection is based on cached metadata, which may be outdated.
      const StatusOr<bool> refreshed = co_await AwaitCall<bool>([&](auto done) {
        ConfirmOrRefreshMetadata(&core_, collection_, options_, std::move(done));
      });
      VECTRON_CO_RETURN_IF_ERROR(refreshed.status());
    }
  }

  // Does every check that needs no provider, so that a rejected request costs nothing there.
  Status Plan() {
    if (options_.guard != nullptr)
      VECTRON_RETURN_IF_ERROR(options_.guard->Admit(collection_, view_.info, options_.tenants));
    if (!view_) return CollectionNotFound(collection_);
    groups_.clear();
    size_t vector_bytes = 0;
    for (const TextSlot& slot : slots_) {
      const StatusOr<const VectorConfig*> field = FindVectorConfig(view_->config, slot.field);
      // An alternate field can be removed at any time.
      if (!field.ok() && slot.need >= Need::kIfAvailable) continue;
      VECTRON_RETURN_IF_ERROR(field.status());
      VECTRON_RETURN_IF_ERROR(AddToGroup(**field, slot));
      // A change of model must not make requests too large that were valid before.
      if (slot.need < Need::kIfAvailable) vector_bytes += (*field)->dimension * sizeof(float);
    }
    // A short text can become a large vector. Later stages rely on the request size limit.
    if (vector_bytes > core_.limits().request_bytes_max) {
      return MakeError(Reason::kLimitExceeded,
                       fmt::format("the vectors of {} texts would take {} bytes, the limit is {}; "
                                   "use smaller batches",
                                   slots_.size(), vector_bytes, core_.limits().request_bytes_max));
    }
    return result_.memory->Add(vector_bytes);
  }

  Status AddToGroup(const VectorConfig& field, const TextSlot& slot) {
    VECTRON_ASSIGN_OR_RETURN(const std::string_view model, ChooseModel(field, *slot.input));
    auto group = std::find_if(groups_.begin(), groups_.end(), [&](const Group& other) {
      return other.field == &field && other.use.model == model && other.need == slot.need;
    });
    if (group == groups_.end()) {
      if (groups_.size() == kTextGroupsMax) {
        return MakeError(Reason::kLimitExceeded,
                         fmt::format("the request has more than {} combinations of vector field "
                                     "and embedding model",
                                     kTextGroupsMax));
      }
      group = groups_.insert(group, Group{{field.name, std::string(model)}, &field, slot.need});
    }
    group->slots.push_back(&slot);
    return OkStatus();
  }

  // Nodes of older releases cannot store text hashes.
  bool StoresHashes() const {
    return role_ == TextRole::kDocument && IsEnabled(kDerivedVectors, view_.map->cluster_version);
  }

  void Deliver(const Group& group, const TextSlot& slot, std::vector<float> vector) const {
    *slot.vector = std::move(vector);
    if (StoresHashes()) *slot.text_hash = TextHash(group.use.model, slot.input->text);
  }

  // Errors are ignored, because the provider can compute what is not found.
  Task<> CopyStoredVectors(const Group& group, const VectorConfig& field) {
    std::multimap<PointId, const TextSlot*> slots_by_id;
    for (const TextSlot* slot : group.slots) {
      if (slot->stored_in.has_value() && slot->vector->empty())
        slots_by_id.emplace(*slot->stored_in, slot);
    }
    for (auto next = slots_by_id.begin(); next != slots_by_id.end() && StoresHashes();) {
      std::vector<PointId> ids;
      for (; next != slots_by_id.end() && ids.size() < kPointsPerLookup; ++next)
        ids.push_back(next->first);
      const auto stored = co_await AwaitCall<RecordsResult>(
          [&](auto done) { ReadVectors(field, std::move(ids), std::move(done)); });
      VECTRON_CO_RETURN_IF_ERROR(stored.status());
      for (const Record& record : stored->records) {
        const uint64_t hash = TextHashOf(field, record);
        for (auto [it, end] = slots_by_id.equal_range(record.id); it != end; ++it) {
          if (hash == TextHash(group.use.model, it->second->input->text))
            Deliver(group, *it->second, record.vectors.front().values);
        }
      }
    }
    co_return OkStatus();
  }

  void ReadVectors(const VectorConfig& field, std::vector<PointId> ids,
                   Callback<RecordsResult> done) const {
    Select select = SelectPaths(field.source.fields());
    select.vectors = true;
    select.vector_names = {field.name};
    RequestOptions read{.deadline = options_.deadline,
                        .cancelled = options_.cancelled,
                        .must_offload = true,
                        .origin = RequestOptions::Origin::kInternalRead,
                        // The vectors must be those of the models in `view_`.
                        .catalog = std::make_shared<CatalogSnapshot>(CatalogSnapshot::Pin::kAlways,
                                                                     CachedMap{view_.map}),
                        .guard = options_.guard,
                        .client = options_.client};
    // Spares the snapshot a confirmation while a change of the settings is pending.
    read.catalog->SetCurrentMap(view_.map);
    for (const PointId& id : ids) {
      if (id.has_tenant() && (read.tenants.empty() || read.tenants.back() != id.tenant()))
        read.tenants.emplace_back(id.tenant());
    }
    RunOperation(&core_, GetOperation(collection_, std::move(ids), std::move(select),
                                      std::move(read), std::move(done)));
  }

  // Returns 0 if the record has no vector, or if its text is not known.
  static uint64_t TextHashOf(const VectorConfig& field, const Record& record) {
    if (record.vectors.empty()) return 0;
    const uint64_t hash = record.vectors.front().text_hash;
    if (hash != 0 || !field.is_derived()) return hash;
    // The vector is from before the field became derived.
    return TextHash(field.model, field.source.TextOf(record.payload).value_or(""));
  }

  EmbeddingRequest RequestOf(const Group& group, const std::vector<const TextSlot*>& slots) const {
    EmbeddingRequest request{.model = group.use.model,
                             .role = role_,
                             .dimension = group.field->dimension,
                             .deadline = options_.deadline,
                             .cancelled = options_.cancelled,
                             .client = options_.client,
                             .is_background = options_.is_background};
    if (group.need == Need::kIfAvailable) {
      const TimePoint now = core_.clock().Now();
      request.deadline = now + std::min<Duration>((request.deadline - now) / 3, kOptionalWaitMax);
    }
    for (const TextSlot* slot : slots) request.texts.push_back(slot->input);
    return request;
  }

  Task<> EmbedGroup(Group* group) {
    std::vector<const TextSlot*> distinct;
    absl::flat_hash_map<std::string_view, size_t> positions;  // In `distinct`, by text.
    for (const TextSlot* slot : group->slots) {
      if (!slot->vector->empty() || group->need == Need::kIfStored) continue;
      if (positions.emplace(slot->input->text, distinct.size()).second) distinct.push_back(slot);
    }
    if (distinct.empty()) co_return OkStatus();
    EmbeddingRequest request = RequestOf(*group, distinct);
    std::map<size_t, std::string> rejections;
    if (group->need != Need::kRequired)
      request.on_rejected = [&](size_t i, std::string reason) {
        rejections[i] = std::move(reason);
      };
    VECTRON_CO_ASSIGN_OR_RETURN(const Embeddings vectors, co_await Call(std::move(request)));
    if (rejections.size() == distinct.size())
      VECTRON_CO_RETURN_IF_ERROR(co_await CheckModelAcceptsText(*group));
    if (role_ == TextRole::kDocument)
      VECTRON_CO_RETURN_IF_ERROR(CheckDatatype(group->field->datatype, group->use, vectors));
    for (const TextSlot* slot : group->slots) {
      if (!slot->vector->empty()) continue;
      const size_t position = positions.at(slot->input->text);
      if (rejections.contains(position)) {
        result_.rejections[static_cast<size_t>(slot - slots_.data())] = rejections[position];
      } else {
        Deliver(*group, *slot, vectors[position]);
      }
    }
    group->sent = std::move(distinct);
    co_return OkStatus();
  }

  // Some providers report their own faults, such as an unknown model, like a bad text.
  Task<> CheckModelAcceptsText(const Group& group) {
    EmbeddingRequest request = RequestOf(group, {});
    request.texts.push_back(std::make_shared<TextInput>(TextInput{.text = "a"}));
    const StatusOr<Embeddings> vectors = co_await Call(std::move(request));
    co_return vectors.status();
  }

  // The rest of the request must not run on a thread of the embedder, which other texts wait for.
  Task<Embeddings> Call(EmbeddingRequest request) {
    co_return co_await AwaitCall<Embeddings>([&](auto done) {
      CallEmbedder(core_, std::move(request),
                   [this, done = std::move(done)](StatusOr<Embeddings> vectors) mutable {
                     core_.RunOnComputePool(
                         SchedulingKeyOfRequest(collection_, options_), options_.budget,
                         [done = std::move(done), vectors = std::move(vectors)]() mutable {
                           done(std::move(vectors));
                         });
                   });
    });
  }

  void KeepForRetry() const {
    for (const Group& group : groups_) {
      Embeddings vectors;
      for (const TextSlot* slot : group.sent) vectors.push_back(std::move(*slot->vector));
      if (vectors.empty()) continue;
      core_.options().embedder->KeepForRetry(RequestOf(group, group.sent), std::move(vectors));
    }
  }

  Core& core_;
  const std::string collection_;
  const std::vector<TextSlot> slots_;
  const TextRole role_;
  RequestOptions options_;
  CollectionView view_;
  std::vector<Group> groups_;
  EmbedResult result_;
};

}  // namespace

void TakeTexts(WriteOp* op, const Tenants& tenants, std::vector<TextSlot>* slots) {
  for (Point& point : MutableWrittenPoints(op)) {
    for (NamedVector& vector : point.vectors) {
      if (vector.text == nullptr) continue;
      // Several tenants get the same text, so it is enough to look at one of them.
      const std::string_view tenant =
          point.id.has_tenant() || tenants.empty() ? point.id.tenant() : tenants.front();
      const PointId id =
          vector.text->same_as.empty() ? point.id : *PointId::FromKey(vector.text->same_as);
      slots->push_back({vector.name, std::move(vector.text), &vector.values, &vector.text_hash,
                        id.WithTenant(tenant)});
    }
  }
}

void TakeTexts(QueryTree* tree, std::vector<TextSlot>* slots) {
  TakeTexts(&tree->prefetches, slots);
  VisitVectors(tree, [&](VectorInput& input) {
    auto* const text = std::get_if<TextInputPtr>(&input);
    if (text == nullptr) return;
    slots->push_back({tree->vector_name, std::move(*text)});
    slots->back().vector = &input.emplace<QueryVector>().values;
  });
}

Task<EmbedResult> EmbedTexts(Core* core, std::string collection, std::vector<TextSlot> slots,
                             TextRole role, RequestOptions options) {
  VECTRON_CO_RETURN_IF_ERROR(ValidateCollectionName(collection));
  TextEmbedding embedding(core, std::move(collection), std::move(slots), role, std::move(options));
  co_return co_await embedding.Run();
}

void ScoreTexts(Core* core, const std::string& collection, const RerankQuery& query,
                const std::vector<TextInputPtr>& texts, const RequestOptions& options,
                Callback<std::vector<float>> done) {
  Embedder* const reranker = core->options().reranker;
  if (reranker == nullptr) {
    return done(InvalidArgument(
        fmt::format("cannot rerank with the model '{}': this server has no reranking models; "
                    "start it with --rerank-model",
                    query.model)));
  }
  auto finish = [core, key = SchedulingKeyOfRequest(collection, options), budget = options.budget,
                 trace = options.trace,
                 done = std::move(done)](StatusOr<Embeddings> vectors) mutable {
    if (trace != nullptr) trace->EndStage("rerank");
    core->RunOnComputePool(key, budget,
                           [done = std::move(done), vectors = std::move(vectors)]() mutable {
                             if (!vectors.ok()) return done(vectors.status());
                             std::vector<float> scores;
                             for (const auto& vector : *vectors) scores.push_back(vector.front());
                             done(std::move(scores));
                           });
  };
  reranker->Embed({.model = query.model,
                   .texts = texts,
                   .role = TextRole::kQuery,
                   .dimension = 1,
                   .deadline = options.deadline,
                   .cancelled = options.cancelled,
                   .client = options.client,
                   .rerank_query = query.text,
                   .on_shortened = [options] { AddWarning(options, kRerankTextsShortened); }},
                  std::move(finish));
}

Status CheckEmbeddingModels(const CollectionConfig& config, const std::vector<FieldModel>& used) {
  for (const FieldModel& use : used) {
    const VectorConfig* const field = FindVectorField(config.vectors, use.field);
    if (field == nullptr || AcceptsModel(*field, use.model)) continue;
    return MakeError(Reason::kUnavailable,
                     fmt::format("the embedding model of {} changed to '{}' during the request; "
                                 "retry the request",
                                 DescribeField(field->name), field->model));
  }
  return OkStatus();
}

void ProbeModels(Core* core, const CollectionConfig* before, CollectionConfig* config,
                 Deadline deadline, absl::AnyInvocable<void(Status)> done, size_t first) {
  const auto needs_probe = [&](const VectorConfig& vector) {
    if (vector.kind != VectorKind::kDense || vector.model.empty()) return false;
    if (vector.dimension == 0) return true;
    if (core->options().embedder == nullptr) return false;
    const VectorConfig* const old =
        before == nullptr ? nullptr : FindPredecessor(before->vectors, vector);
    if (old == nullptr) return vector.datatype == Datatype::kUint8 || vector.is_derived();
    return !IsSameModel(old->model, vector.model);
  };
  const auto field = std::find_if(config->vectors.begin() + static_cast<ptrdiff_t>(first),
                                  config->vectors.end(), needs_probe);
  // The caller's validation rejects a configuration with too many fields.
  if (field == config->vectors.end() || config->vectors.size() > kVectorFieldsMax) {
    return done(OkStatus());
  }
  if (Status status = ValidateModelName(field->model); !status.ok()) return done(status);
  CallEmbedder(*core,
               {.model = field->model,
                .texts = {std::make_shared<TextInput>(TextInput{.text = "dimension"})},
                .dimension = field->dimension,
                .deadline = deadline},
               [=, done = std::move(done)](const StatusOr<Embeddings>& vectors) mutable {
                 if (!vectors.ok()) return done(vectors.status());
                 const Status fits =
                     CheckDatatype(field->datatype, {field->name, field->model}, *vectors);
                 if (!fits.ok()) return done(fits);
                 field->dimension = static_cast<uint32_t>(vectors->front().size());
                 const auto next = static_cast<size_t>(field - config->vectors.begin()) + 1;
                 ProbeModels(core, before, config, deadline, std::move(done), next);
               });
}

}  // namespace vectron::gateway
