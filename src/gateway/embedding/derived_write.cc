#include "gateway/embedding/derived_write.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "base/coverage_mark.h"
#include "gateway/core.h"
#include "gateway/embedding/fill.h"
#include "gateway/embedding/model_change.h"
#include "gateway/embedding/text_embedding.h"
#include "gateway/merge.h"
#include "gateway/strict_mode.h"
#include "model/derived_vectors.h"
#include "model/payload/predicate.h"
#include "model/validation.h"
#include "model/vector_values.h"
#include "model/write_op.h"

namespace vectron::gateway {
namespace {

using Need = TextSlot::Need;

// An alternate field serves no ordinary search, so its provider must not hold up or fail writes.
Need NeedOf(const cluster::CollectionInfo& info, const VectorConfig& field) {
  if (!IsAlternateName(field.name)) return Need::kUnlessRejected;
  const bool is_filled = ModelChangeOf(info.attributes, field.name).is_filled();
  return is_filled ? Need::kIfAvailable : Need::kIfStored;
}

// Whether a point can lack a vector from `source` because of `op`, which is not a batch.
bool MayRemoveVector(const WriteOp& op, const TextSource& source) {
  const auto reads = [&](std::string_view key) {
    return std::any_of(source.fields().begin(), source.fields().end(),
                       [&](const PayloadPath& path) { return path.steps.front().key == key; });
  };
  const auto reads_path = [&](const PayloadPath& path) { return reads(path.steps.front().key); };
  if (const auto* edit = std::get_if<SetPayload>(&op)) {
    if (!edit->at.steps.empty()) return reads_path(edit->at);
    PayloadParser parser;
    const StatusOr<PayloadValue> patch = parser.Parse(edit->payload);
    simdjson::dom::object members;
    if (!patch.ok() || patch->get(members) != simdjson::SUCCESS) return true;
    for (const auto member : members) {
      if (reads(member.key)) return true;
    }
    return false;
  }
  if (const auto* edit = std::get_if<DeletePayloadKeys>(&op)) {
    return std::any_of(edit->keys.begin(), edit->keys.end(), reads) ||
           std::any_of(edit->paths.begin(), edit->paths.end(), reads_path);
  }
  return std::holds_alternative<UpsertPoints>(op) || std::holds_alternative<OverwritePayload>(op) ||
         std::holds_alternative<DeleteVectors>(op);
}

class DerivedWrite {
 public:
  DerivedWrite(Core* core, DataGateway* gateway, std::string collection, CollectionView view,
               RequestOptions options)
      : core_(*core),
        gateway_(gateway),
        collection_(std::move(collection)),
        view_(std::move(view)),
        options_(std::move(options)) {}

  Task<MergedWriteResult> Run(WriteOp op, PlainWrite write) {
    // The shards or the write itself will say what is wrong with the others. They cost no call to
    // the provider, and step 3 covers them if the cached metadata was to blame.
    if (view_ && LooksValid(op)) VECTRON_CO_RETURN_IF_ERROR(co_await EmbedUpserts(&op));
    std::vector<WriteOp> steps = OutlineOf(op);
    auto result = co_await AwaitCall<MergedWriteResult>(
        [&](auto done) { write(std::move(op), options_, std::move(done)); });
    if (!result.ok() || !result->status.ok()) co_return std::move(result);

    // The write has made sure that the cached map is at least as new as the shards' fields.
    const CollectionView latest = FindCollectionInMap(core_.routing().Map(), collection_);
    if (!latest) co_return std::move(result);
    view_ = latest;
    // Alternate fields come first. If the names swap meanwhile, the main name then has the model
    // that is still missing.
    for (const bool is_alternate : {true, false}) {
      for (const VectorConfig& field : view_->config.vectors) {
        if (!field.is_derived() || IsAlternateName(field.name) != is_alternate) continue;
        const Status filled = co_await Fill(field, steps, &result->token);
        const bool will_serve =
            !is_alternate || ModelChangeOf(view_->attributes, field.name).switches();
        if (!filled.ok() && will_serve) AddWarning(options_, kEmbeddingPending);
      }
    }
    co_return std::move(result);
  }

 private:
  bool LooksValid(const WriteOp& op) const {
    const cluster::CollectionInfo& info = *view_.info;
    if (const auto* batch = std::get_if<AtomicBatch>(&op)) {
      // Its operations will then be sent one by one.
      const auto fits = [&](const auto& shard) { return CheckBatchFits(*batch, shard.range).ok(); };
      if (std::none_of(info.shards.begin(), info.shards.end(), fits)) return false;
    }
    const auto check = [&](const StrictModeChecker& strict) { return strict.CheckWrite(op); };
    return ValidateWrite(info.config, op, core_.limits()).ok() &&
           CheckClientVectors(info.config, op).ok() &&
           EnforceStrictMode(info, options_, check).ok();
  }

  // The options of a step that runs beside the write, with its own metadata and budget.
  RequestOptions StepOptions() const {
    return {.deadline = options_.deadline,
            .cancelled = options_.cancelled,
            .must_offload = true,
            .tenants = options_.tenants,
            .client = options_.client};
  }

  Task<> EmbedUpserts(WriteOp* op) {
    std::vector<Point*> points;
    ForEachOp(*op, [&](WriteOp& step) {
      if (!std::holds_alternative<UpsertPoints>(step)) return;
      for (Point& point : MutableWrittenPoints(&step)) points.push_back(&point);
    });
    std::vector<TextSlot> slots;
    for (Point* point : points) VECTRON_CO_RETURN_IF_ERROR(AddSlots(point, &slots));
    if (slots.empty()) co_return OkStatus();
    RequestOptions options = StepOptions();
    options.guard = options_.guard;
    VECTRON_CO_ASSIGN_OR_RETURN(
        embedded_, co_await EmbedTexts(&core_, collection_, slots, TextRole::kDocument, options));
    if (options_.trace != nullptr) options_.trace->EndStage("embed");
    for (const auto& rejection : embedded_.rejections) {
      const TextSlot& slot = slots[rejection.first];
      const VectorConfig& field = *FindVectorField(view_->config.vectors, slot.field);
      rejected_.insert(TextHash(field.model, slot.input->text));
    }
    for (Point* point : points) {
      std::erase_if(point->vectors, [](const NamedVector& vector) {
        return vector.name == kDerivedVectorName && vector.values.empty();
      });
    }
    co_return OkStatus();
  }

  Status AddSlots(Point* point, std::vector<TextSlot>* slots) const {
    const std::vector<VectorConfig>& fields = view_->config.vectors;
    point->vectors.reserve(point->vectors.size() + fields.size());  // The slots point into it.
    for (const VectorConfig& field : fields) {
      if (!field.is_derived()) continue;
      const auto given =
          std::find_if(point->vectors.begin(), point->vectors.end(),
                       [&](const auto& vector) { return vector.name == field.name; });
      if (given != point->vectors.end()) {
        given->name = kDerivedVectorName;
        continue;
      }
      VECTRON_ASSIGN_OR_RETURN(std::string text, field.source.TextOf(point->payload));
      if (text.empty()) continue;
      NamedVector& vector =
          point->vectors.emplace_back(NamedVector{std::string(kDerivedVectorName)});
      slots->push_back({field.name, std::make_shared<TextInput>(TextInput{std::move(text)}),
                        &vector.values, &vector.text_hash, point->id, NeedOf(*view_.info, field)});
    }
    return OkStatus();
  }

  // Returns the steps of the write without their bulk. A step with a filter lists no ids.
  static std::vector<WriteOp> OutlineOf(const WriteOp& op) {
    std::vector<WriteOp> steps;
    ForEachOp(op, [&](const WriteOp& step) {
      if (std::holds_alternative<UpsertPoints>(step)) {
        steps.emplace_back(OverwritePayload{IdsOf(step), ""});
      } else if (WrittenPoints(step).empty() && !std::holds_alternative<ChangeIdSet>(step)) {
        steps.push_back(step);
      }
    });
    return steps;
  }

  // Returns an error if points of the write may still be waiting for their vector.
  Task<> Fill(const VectorConfig& field, const std::vector<WriteOp>& steps, SessionToken* token) {
    const Need need = NeedOf(*view_.info, field);
    std::vector<PointId> ids;
    bool has_filter = false;
    for (const WriteOp& step : steps) {
      if (!MayRemoveVector(step, field.source)) continue;
      has_filter |= CountIds(step) == 0;
      ForEachId(step, [&](const PointId& id) { ids.push_back(id); });
    }
    if (need == Need::kIfStored || (ids.empty() && !has_filter)) co_return OkStatus();
    const std::vector<std::string>& failed = embedded_.failed_fields;
    if (options_.defers_embedding || std::count(failed.begin(), failed.end(), field.name) > 0)
      co_return MakeError(Reason::kUnavailable, "left to the backfill");

    RequestOptions options = StepOptions();
    // The client must get the answer in time, because the write has succeeded.
    const TimePoint now = core_.clock().Now();
    options.deadline = now + (options.deadline - now) / (need == Need::kIfAvailable ? 6 : 2);
    // Only the shard knows which points the filter of a batch has selected.
    FillRequest request{.field = field.name, .limit = kFillPointsMax};
    if (!has_filter) request.filter = HasIdFilter(ids);
    VECTRON_CO_ASSIGN_OR_RETURN(
        const FillResult filled,
        co_await FillPage(&core_, gateway_, collection_, request, options, &rejected_));
    if (filled.embedded_count > 0) CoverageMark("edit_embedded");
    MergeSessionToken(filled.token, token);
    if (need == Need::kUnlessRejected && !filled.rejections.empty())
      AddWarning(options_, kTextsRejected);
    if (filled.next.has_value()) co_return MakeError(Reason::kUnavailable, "too many texts");
    co_return OkStatus();
  }

  Core& core_;
  DataGateway* const gateway_;
  const std::string collection_;
  CollectionView view_;
  const RequestOptions options_;
  EmbedResult embedded_;
  RejectedTexts rejected_;
};

}  // namespace

Status CheckClientVectors(const CollectionConfig& config, const WriteOp& op) {
  const bool has_derived_fields = HasDerivedFields(config.vectors);
  Status status;
  ForEachOp(op, [&](const WriteOp& step) {
    if (!has_derived_fields) {
      const auto* const upsert = std::get_if<UpsertPoints>(&step);
      if (upsert == nullptr || !upsert->omits_vectors) return;
      status = InvalidArgument(
          R"(a point's 'vector' is missing, and no vector field has a 'source' to derive it from; )"
          R"(to store a point without vectors, send "vector": {})");
      return;
    }
    for (const Point& point : WrittenPoints(step)) {
      for (const NamedVector& vector : point.vectors) {
        const VectorConfig* const field = FindVectorField(config.vectors, vector.name);
        if (!status.ok() || field == nullptr || !field->is_derived()) continue;
        const std::string text = field->source.TextOf(point.payload).value_or("");
        if (!text.empty() && vector.text_hash == TextHash(field->model, text)) continue;
        status =
            InvalidArgument(fmt::format("point {}: the server derives the vector '{}' from the "
                                        "payload; leave it out, and write "
                                        "only the payload",
                                        point.id.ToString(), field->name));
      }
    }
  });
  return status;
}

Task<MergedWriteResult> WriteWithDerivedVectors(Core* core, DataGateway* gateway,
                                                std::string collection, CollectionView view,
                                                WriteOp op, RequestOptions options,
                                                PlainWrite write) {
  DerivedWrite derived(core, gateway, std::move(collection), std::move(view), std::move(options));
  co_return co_await derived.Run(std::move(op), std::move(write));
}

}  // namespace vectron::gateway
