#include "gateway/embedding/derived_write.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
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
#include "gateway/guards.h"
#include "gateway/merge.h"
#include "gateway/settings_change.h"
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
  DerivedWrite(Core* core, Gateway* gateway, std::string collection, CollectionView view,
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
    RequestOptions options = options_;
    options.guard = AddCheck(options_.guard, [this](const auto& info) { return Admit(info); });
    auto result = co_await AwaitCall<MergedWriteResult>(
        [&](auto done) { write(std::move(op), std::move(options), std::move(done)); });
    if (!result.ok() || !result->status.ok()) co_return std::move(result);

    // The write has made sure that the cached map is at least as new as the shards' fields.
    view_.map = core_.routing().Map();
    view_.info = view_.map == nullptr ? nullptr : view_.map->FindSame(collection_, written_to_);
    if (!view_) co_return std::move(result);
    // Alternate fields come first. If the names swap meanwhile, the main name then has the model
    // that is still missing.
    for (const bool is_alternate : {true, false}) {
      for (const VectorConfig& field : view_->config.vectors) {
        if (!field.is_derived() || IsAlternateName(field.name) != is_alternate) continue;
        const Status filled = co_await Fill(field, steps, &result->token);
        if (filled.ok()) continue;
        if (WillServe(field)) AddWarning(options_, kEmbeddingPending);
        (co_await ShowAsPending(field.name)).IgnoreError();
      }
    }
    co_return std::move(result);
  }

 private:
  // Like any write, this one follows an alias. But it does not follow a name that has passed to
  // another collection while the provider worked.
  Status Admit(const cluster::CollectionInfo& info) {
    const bool is_renamed = !embedded_.models.empty() && info.id != view_->id &&
                            collection_ == view_->config.name &&
                            FindSameCollection(core_.routing().Map(), *view_.info);
    if (is_renamed) return NameTakenError();
    written_to_ = info.id;
    return OkStatus();
  }

  bool WillServe(const VectorConfig& field) const {
    return !IsAlternateName(field.name) || ModelChangeOf(view_->attributes, field.name).switches();
  }

  // A point that is left to the backfill may be among those that its last pass has counted as
  // impossible to embed. Without those counts, the point shows as pending, and a new pass starts.
  // If this fails, the pass starts up to a minute later.
  Task<> ShowAsPending(std::string field) {
    const model::Backfill::Field& found = BackfillOf(view_->attributes, field);
    if (found.textless_count() + found.rejected_count() == 0) co_return OkStatus();
    const auto forget = [&](cluster::CollectionSettings* settings) {
      auto& fields = *settings->attributes.policies.mutable_backfill()->mutable_fields();
      if (const auto it = fields.find(field); it != fields.end()) {
        it->second.clear_textless_count();
        it->second.clear_rejected_count();
      }
      return OkStatus();
    };
    const TimePoint now = core_.clock().Now();
    const Deadline deadline =
        now + std::min<Duration>((options_.deadline - now) / 4, std::chrono::seconds(1));
    const auto version = co_await AwaitCall<uint64_t>([&](auto done) {
      ChangeSettings(gateway_, view_->config.name, forget, deadline, std::move(done));
    });
    co_return version.status();
  }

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
    options.guard = OnlyCollection(view_->id);
    uint64_t embedded_count = 0;
    do {
      if (embedded_count >= kFillPointsMax)
        co_return MakeError(Reason::kUnavailable, "too many texts");
      VECTRON_CO_ASSIGN_OR_RETURN(
          const FillResult page,
          co_await FillPage(&core_, gateway_, view_->config.name, request, options, &rejected_));
      if (page.embedded_count > 0) CoverageMark("edit_embedded");
      MergeSessionToken(page.token, token);
      if (WillServe(field) && !page.rejections.empty()) AddWarning(options_, kTextsRejected);
      embedded_count += page.embedded_count;
      request.from = page.next;
    } while (request.from.has_value());
    co_return OkStatus();
  }

  Core& core_;
  Gateway* const gateway_;
  const std::string collection_;
  CollectionView view_;
  const RequestOptions options_;
  EmbedResult embedded_;
  std::atomic<CollectionId> written_to_;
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

Task<MergedWriteResult> WriteWithDerivedVectors(Core* core, Gateway* gateway,
                                                std::string collection, CollectionView view,
                                                WriteOp op, RequestOptions options,
                                                PlainWrite write) {
  DerivedWrite derived(core, gateway, std::move(collection), std::move(view), std::move(options));
  co_return co_await derived.Run(std::move(op), std::move(write));
}

}  // namespace vectron::gateway
