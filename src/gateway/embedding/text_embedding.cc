#include "gateway/text_embedding.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "gateway/catalog_check.h"
#include "gateway/core.h"
#include "gateway/embedder.h"
#include "gateway/query/query_plan.h"
#include "gateway/tenancy.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// Limits the distinct pairs of vector field and model in one request, which are embedded in turn.
constexpr size_t kTextGroupsMax = 2 * kVectorFieldsMax;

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

// One call to Gateway::Embed. Its callbacks keep it alive, and run one at a time.
class TextEmbedding : public std::enable_shared_from_this<TextEmbedding> {
 public:
  TextEmbedding(Core* core, std::string collection, std::vector<TextSlot> slots, TextRole role,
                RequestOptions options, Callback<EmbedResult> done)
      : core_(*core),
        collection_(std::move(collection)),
        slots_(std::move(slots)),
        role_(role),
        options_(std::move(options)),
        done_(std::move(done)) {
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kNever, &options_.catalog);
    result_.memory = std::make_shared<MemoryCharge>(core_.BudgetOf(&options_));
  }

  void Run() {
    const CatalogSnapshot::Resolution resolved =
        options_.catalog->Resolve(collection_, core_.routing());
    Status status = Plan(resolved.collection);
    if (status.ok()) return EmbedNextGroup();
    const Reason reason = ReasonOf(status);
    if (resolved.is_confirmed || options_.catalog->is_pinned() || reason == Reason::kRateLimited ||
        reason == Reason::kOverloaded) {
      return done_(std::move(status));
    }
    // The rejection is based on cached metadata. Make sure that the metadata is current, and retry.
    ConfirmOrRefreshMetadata(&core_, collection_, options_,
                             [self = shared_from_this()](const StatusOr<bool>& replaced) {
                               replaced.ok() ? self->Run() : self->done_(replaced.status());
                             });
  }

 private:
  // The texts that have the same vector field and model.
  struct Group {
    FieldModel use;
    uint32_t dimension = 0;
    Datatype datatype = Datatype::kFloat32;
    std::vector<const TextSlot*> slots = {};
  };

  // Does every check that needs no provider, so that a rejected request costs nothing there.
  Status Plan(const CollectionView& collection) {
    if (options_.guard != nullptr) {
      VECTRON_RETURN_IF_ERROR(
          options_.guard->Admit(collection_, collection.info, options_.tenants));
    }
    if (!collection) return CollectionNotFound(collection_);
    groups_.clear();
    size_t vector_bytes = 0;
    for (const TextSlot& slot : slots_) {
      VECTRON_ASSIGN_OR_RETURN(const VectorConfig* field,
                               FindVectorConfig(collection->config, slot.field));
      VECTRON_RETURN_IF_ERROR(AddToGroup(*field, slot));
      vector_bytes += field->dimension * sizeof(float);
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
      return other.use.field == field.name && other.use.model == model;
    });
    if (group == groups_.end()) {
      if (groups_.size() == kTextGroupsMax) {
        return MakeError(Reason::kLimitExceeded,
                         fmt::format("the request has more than {} combinations of vector field "
                                     "and embedding model",
                                     kTextGroupsMax));
      }
      group = groups_.insert(
          group, Group{{field.name, std::string(model)}, field.dimension, field.datatype});
    }
    group->slots.push_back(&slot);
    return OkStatus();
  }

  EmbeddingRequest RequestOf(const Group& group) const {
    EmbeddingRequest request{.model = group.use.model,
                             .role = role_,
                             .dimension = group.dimension,
                             .deadline = options_.deadline,
                             .cancelled = options_.cancelled,
                             .client = options_.client};
    for (const TextSlot* slot : group.slots) request.texts.push_back(slot->input);
    return request;
  }

  void EmbedNextGroup() {
    if (result_.models.size() == groups_.size()) return Finish(std::move(result_));
    const Group& group = groups_[result_.models.size()];
    CallEmbedder(core_, RequestOf(group),
                 [self = shared_from_this(), &group](StatusOr<Embeddings> vectors) {
                   Status status = vectors.status();
                   if (status.ok() && self->role_ == TextRole::kDocument) {
                     status = CheckDatatype(group.datatype, group.use, *vectors);
                   }
                   if (!status.ok()) return self->Fail(std::move(status));
                   for (size_t i = 0; i < group.slots.size(); ++i) {
                     *group.slots[i]->vector = std::move((*vectors)[i]);
                   }
                   self->result_.models.push_back(group.use);
                   self->EmbedNextGroup();
                 });
  }

  void Fail(Status status) {
    for (size_t i = 0; i < result_.models.size(); ++i) {
      Embeddings vectors;
      for (const TextSlot* slot : groups_[i].slots) vectors.push_back(std::move(*slot->vector));
      core_.options().embedder->KeepForRetry(RequestOf(groups_[i]), std::move(vectors));
    }
    Finish(std::move(status));
  }

  // The rest of the request must not run on a thread of the embedder, which other texts wait for.
  void Finish(StatusOr<EmbedResult> result) {
    core_.RunOnComputePool(SchedulingKeyOfRequest(collection_, options_), options_.budget,
                           [done = std::move(done_), result = std::move(result)]() mutable {
                             done(std::move(result));
                           });
  }

  Core& core_;
  const std::string collection_;
  const std::vector<TextSlot> slots_;
  const TextRole role_;
  RequestOptions options_;
  Callback<EmbedResult> done_;
  std::vector<Group> groups_;
  EmbedResult result_;  // Has one model for each finished group.
};

}  // namespace

void TakeTexts(WriteOp* op, std::vector<TextSlot>* slots) {
  std::visit(
      [&](auto& body) {
        if constexpr (requires { body.points; }) {
          for (Point& point : body.points) {
            for (NamedVector& vector : point.vectors) {
              if (vector.text == nullptr) continue;
              slots->push_back({vector.name, std::move(vector.text), &vector.values});
            }
          }
        }
      },
      *op);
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

void EmbedTexts(Core* core, std::string collection, std::vector<TextSlot> slots, TextRole role,
                RequestOptions options, Callback<EmbedResult> done) {
  if (Status status = ValidateCollectionName(collection); !status.ok()) return done(status);
  std::make_shared<TextEmbedding>(core, std::move(collection), std::move(slots), role,
                                  std::move(options), std::move(done))
      ->Run();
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
        before == nullptr ? nullptr : FindVectorField(before->vectors, vector.name);
    if (old == nullptr) return vector.datatype == Datatype::kUint8;
    return !IsSameModel(old->model, vector.model);
  };
  const auto field = std::find_if(config->vectors.begin() + static_cast<ptrdiff_t>(first),
                                  config->vectors.end(), needs_probe);
  // The caller's validation rejects a configuration with too many fields.
  if (field == config->vectors.end() || config->vectors.size() > kVectorFieldsMax) {
    return done(OkStatus());
  }
  if (Status status = ValidateModelName(field->model); !status.ok()) return done(status);
  CallEmbedder(
      *core,
      {.model = field->model,
       .texts = {std::make_shared<TextInput>(TextInput{.text = "dimension"})},
       .dimension = field->dimension,
       .deadline = deadline},
      [=, done = std::move(done)](const StatusOr<Embeddings>& vectors) mutable {
        if (!vectors.ok()) return done(vectors.status());
        const Status fits = CheckDatatype(field->datatype, {field->name, field->model}, *vectors);
        if (!fits.ok()) return done(fits);
        field->dimension = static_cast<uint32_t>(vectors->front().size());
        const auto next = static_cast<size_t>(field - config->vectors.begin()) + 1;
        ProbeModels(core, before, config, deadline, std::move(done), next);
      });
}

}  // namespace vectron::gateway
