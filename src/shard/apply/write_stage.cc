#include "shard/apply/write_stage.h"

#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.h"
#include "base/json_object.h"
#include "model/change_feed.h"
#include "model/derived_vectors.h"
#include "model/payload/edit.h"
#include "model/payload/filter.h"
#include "model/validation.h"
#include "model/vector_values.h"
#include "model/write_codec.h"
#include "model/write_op.h"
#include "shard/apply/scan_bytes.h"
#include "shard/store/id_set_store.h"

namespace vectron::shard {
namespace {

std::vector<PointId> IdsOf(const std::vector<Point>& points) {
  std::vector<PointId> ids;
  ids.reserve(points.size());
  for (const Point& point : points) ids.push_back(point.id);
  return ids;
}

// Returns the vector field's bit in RecordHeader::vector_mask.
uint16_t BitOf(size_t field_number) { return static_cast<uint16_t>(1u << field_number); }

void EraseVector(std::string_view name, std::vector<NamedVector>* vectors) {
  std::erase_if(*vectors, [&](const NamedVector& vector) { return vector.name == name; });
}

// Looks up the id sets (named sets of point ids) that the filter of a conditional write refers to.
// Storage errors are recorded in failure(), so that the caller can tell them from errors in the
// filter, which only reject the write.
class ConditionIdSets final : public IdSetLookup {
 public:
  explicit ConditionIdSets(const Store& store) : reader_(&store.database()) {}

  // Sets `rejection` if the filter refers to a set that does not exist.
  Status Check(const Filter& filter, std::string_view tenant, Status* rejection) const {
    Status failure;
    ForEachIdSet(filter, [&](const std::string& name) {
      const StatusOr<std::optional<IdSetInfo>> found = reader_.Find(QualifyName(tenant, name));
      if (!found.ok()) failure = found.status();
      if (found.ok() && !found->has_value()) *rejection = IdSetNotFound(name);
    });
    return failure;
  }
  StatusOr<bool> Has(const std::string& set, const PointId& id) const override {
    StatusOr<bool> is_member = reader_.Has(set, id);
    if (!is_member.ok() && !IsIdSetNotFound(is_member.status())) failure_ = is_member.status();
    return is_member;
  }
  const Status& failure() const { return failure_; }

 private:
  const IdSetReader reader_;
  mutable Status failure_;
};

consensus::ApplyResult ResultOf(const StatusOr<uint64_t>& changed_count) {
  if (!changed_count.ok()) return changed_count.status();
  return EncodeWriteResult(*changed_count);
}

}  // namespace

WriteStage::WriteStage(const Store& store, const StoreState& state)
    : store_(store),
      has_derived_fields_(HasDerivedFields(store.schema().vectors())),
      state_(state),
      batch_(store.database()) {}

Status WriteStage::Apply(LogIndex index, Command command, consensus::ApplyResult* result,
                         IdScope scope) {
  scope_ = std::move(scope);
  header_ = std::move(command.header);
  scan_bytes_left_ = header_.scan_bytes_max;
  record_bytes_ = 0;
  is_atomic_batch_ = std::holds_alternative<AtomicBatch>(*command.op);
  if (!is_feed_) changes_.TrimIfDue(header_.time_s, state_.hash.point_count);
  records_images_ = changes_.has_log() && (is_feed_ ? feed_write_->is_atomic() : is_atomic_batch_);
  ++write_number_;
  touched_.clear();
  originals_.clear();
  usage_changes_.clear();
  VECTRON_RETURN_IF_ERROR(LoadTenants(*command.op));

  const StoreState state_before = state_;
  const size_t point_count_before = points_.size();
  batch_.SetSavePoint();
  VECTRON_RETURN_IF_ERROR(ApplyAnyOp(index, *std::move(command.op), result));
  if (result->ok() && records_images_) VECTRON_RETURN_IF_ERROR(RecordImages(index, result));
  if (result->ok()) VECTRON_RETURN_IF_ERROR(CommitUsage(index, result));
  if (result->ok()) {
    batch_.DropSavePoint();
    state_.last_write = index;
    return OkStatus();
  }
  batch_.RollBackToSavePoint();
  state_ = state_before;

  for (auto& [position, original] : originals_) points_[position] = std::move(original);
  for (; points_.size() > point_count_before; points_.pop_back())
    positions_.erase(points_.back().id);
  return OkStatus();
}

Status WriteStage::ApplyAnyOp(LogIndex index, WriteOp op, Result* result) {
  return std::visit([&](auto& typed) { return ApplyOp(index, std::move(typed), result); }, op);
}

StatusOr<TenantEntry*> WriteStage::EntryOf(const std::string& tenant) {
  if (const auto found = tenants_.find(tenant); found != tenants_.end()) return &found->second;
  VECTRON_ASSIGN_OR_RETURN(const TenantEntry stored, TenantTable(&store_).Find(tenant));
  return &(tenants_[tenant] = stored);
}

Status WriteStage::LoadTenants(const WriteOp& op) {
  const bool converts =
      header_.usage_rule == UsageRule::kExact && !std::holds_alternative<DeleteTenant>(op);
  for (const std::string& tenant : TenantsOf(op)) {
    VECTRON_ASSIGN_OR_RETURN(TenantEntry* const entry, EntryOf(tenant));
    if (!converts || entry->rule == UsageRule::kExact) continue;
    entry->rule = UsageRule::kExact;
    if (!entry->has_data()) continue;
    // This stays even if the write is rejected, so that it happens only once.
    VECTRON_ASSIGN_OR_RETURN(entry->size_bytes, TenantTable(&store_).MeasureBytes(tenant));
    TenantTable::Put(tenant, *entry, &batch_);
  }
  return OkStatus();
}

void WriteStage::CountUsage(const StagedPoint& point, int64_t sign) {
  if (!point.id.has_tenant()) return;
  auto change = usage_changes_.find(point.id.tenant());
  if (change == usage_changes_.end()) {
    const std::string tenant(point.id.tenant());
    change = usage_changes_.emplace(tenant, TenantEntry{.rule = tenants_.at(tenant).rule}).first;
  }
  const StagedRecord& record = point.record;
  uint32_t vector_bytes = change->second.rule == UsageRule::kExact ? record.exact_vector_bytes
                                                                   : record.header.vector_bytes;
  vector_bytes -= AlternateVectorBytes(store_.schema(), record.header);
  change->second.point_count += sign;
  change->second.size_bytes +=
      sign * static_cast<int64_t>(point.key.size() + record.size_bytes + vector_bytes);
}

// A tenant that is above its quota, because that was lowered, may still make writes that add
// nothing.
Status WriteStage::CheckUsage(const std::string& tenant, const TenantEntry& change) const {
  if (is_feed_ || (change.point_count <= 0 && change.size_bytes <= 0)) return OkStatus();
  const TenantEntry& entry = tenants_.at(tenant);
  if (entry.key == KeyState::kDeleted) {
    return InvalidArgument(fmt::format(
        "Shard key '{}' not found: it was deleted; create it again to write to it", tenant));
  }
  const auto quota =
      std::partition_point(header_.quotas.begin(), header_.quotas.end(),
                           [&](const TenantUsage& other) { return other.tenant < tenant; });
  if (quota == header_.quotas.end() || quota->tenant != tenant) return OkStatus();
  const auto check = [&](int64_t TenantEntry::* amount, uint64_t limit, std::string_view unit) {
    const auto total = static_cast<uint64_t>(entry.*amount + change.*amount);
    if (limit == 0 || change.*amount <= 0 || total <= limit) return OkStatus();
    return MakeError(
        Reason::kQuotaExceeded,
        fmt::format("tenant '{}' would have {} {} in this shard, but its quota allows {}; delete "
                    "data or raise max_{}",
                    tenant, total, unit, limit, unit));
  };
  VECTRON_RETURN_IF_ERROR(check(&TenantEntry::point_count, quota->point_count, "points"));
  return check(&TenantEntry::size_bytes, quota->size_bytes, "bytes");
}

Status WriteStage::CommitUsage(LogIndex index, Result* result) {
  Status cause;
  Tenants rejected;
  for (const auto& [tenant, change] : usage_changes_) {
    const Status status = CheckUsage(tenant, change);
    if (!status.ok()) rejected.push_back(tenant);
    cause.Update(status);
  }
  if (!cause.ok()) {
    *result = TenantRejection(cause, rejected);
    return OkStatus();
  }
  for (const auto& [tenant, change] : usage_changes_) {
    TenantEntry& entry = tenants_.at(tenant);
    entry.point_count += change.point_count;
    entry.size_bytes += change.size_bytes;
    entry.last_write = index;
    // The store has no empty entries, and replicas must agree wherever their stages end.
    if (entry.is_empty()) entry = {};
    TenantTable::Put(tenant, entry, &batch_);
  }
  return OkStatus();
}

Status WriteStage::Relocate(std::span<const PointId> ids, size_t field_number) {
  relocated_field_ = field_number;
  ++write_number_;
  return VisitRecords(TrackPoints(ids), [&](StagedPoint& point, const auto& current) {
    if (!current.has_value()) return OkStatus();
    const EncodedRecordHeader header = EncodeRecordHeader(current->header);
    const std::string_view parts[] = {{header.data(), header.size()}, current->payload};
    point.record.batch_location = batch_.Put(Store::kPoints, point.key, parts);
    point.record.changed = true;
    return OkStatus();
  });
}

StatusOr<PointChanges> WriteStage::Finish() {
  Number number = state_.totals.next_number;
  for (const StagedPoint& point : points_) {
    if (!point.record.changed) continue;
    point.record.exists ? numbers_.Assign(point.key, point.record.stored_number)
                        : numbers_.Remove(point.key, point.record.stored_number);
  }
  PointChanges changes;
  VECTRON_ASSIGN_OR_RETURN(changes.dead, numbers_.Finish());
  Store::PutState(state_, &batch_);
  for (const StagedPoint& point : points_) {
    const StagedRecord& record = point.record;
    if (!record.changed || !record.exists) continue;
    changes.points.push_back(
        {.number = number++,
         .id = &point.id,
         .key = point.key,
         .record = {record.header,
                    batch_.ValueAt(record.batch_location).substr(kRecordHeaderBytes)},
         .previous = record.stored_number,
         .vectors = point.vectors_changed ? &point.vectors : nullptr,
         .relocated_field = relocated_field_});
  }
  return changes;
}

Status WriteStage::ApplyFeed(LogIndex index, Command command, consensus::SessionTable* sessions,
                             std::vector<consensus::SessionChange>* session_changes,
                             consensus::ApplyResult* result) {
  *result = EncodeWriteResult(0);
  is_feed_ = true;
  const internal::FeedBatch batch = *command.feed;
  if (batch.has_fence_version()) {
    if (!IsNextMirroredBatch(state_, batch)) return OkStatus();
    changes_.TrimIfDue(command.header.time_s, state_.hash.point_count);
    VECTRON_RETURN_IF_ERROR(ApplyFeedWrites(index, std::move(command), result));
    if (!result->ok()) return OkStatus();
    ReplacePositions(DecodeRange(batch.range()), batch.to_positions(),
                     state_.resharding.mutable_positions());
    return OkStatus();
  }
  if (!IsNextBatch(state_.resharding, batch)) return OkStatus();
  BeginBatch(batch, &state_.resharding);
  VECTRON_RETURN_IF_ERROR(ApplyFeedWrites(index, std::move(command), result));
  if (!result->ok()) return OkStatus();
  return FinishBatch(batch, index, &state_.resharding, sessions, session_changes);
}

Status WriteStage::ApplyFeedWrites(LogIndex index, Command command, Result* result) {
  const internal::FeedBatch& batch = *command.feed;
  // A batch is applied completely or not at all.
  for (const WriteOp& op : command.feed_writes) {
    if (const Status rejection = CheckVectors(WrittenPoints(op)); !rejection.ok()) {
      *result = rejection;
      return OkStatus();
    }
  }
  const CommandHeader header{.usage_rule = command.header.usage_rule};
  const HashRange range =
      DecodeRange(batch.has_id_set_range() ? batch.id_set_range() : batch.range());
  const IdScope scope = [range](const PointId& id) { return range.Contains(id.ShardingHash()); };
  auto write = batch.writes().begin();
  for (WriteOp& op : command.feed_writes) {
    feed_write_ = &*write++;
    changes_.Inherit(LogIndex(feed_write_->change_index()), range);
    // The feed of another source deletes a set that it no longer has if the set is empty.
    if (auto* change = std::get_if<ChangeIdSet>(&op)) {
      VECTRON_ASSIGN_OR_RETURN(const auto set, IdSetReader(&store_.database()).Find(change->name));
      if (!set.has_value() && change->kind == ChangeIdSet::Kind::kRemove) continue;
      if (!set.has_value() && change->kind == ChangeIdSet::Kind::kAdd)
        change->kind = ChangeIdSet::Kind::kReplace;
    }
    VECTRON_RETURN_IF_ERROR(Apply(index, {std::move(op), header}, result, scope));
    if (!result->ok()) break;
  }
  return OkStatus();
}

void WriteStage::RecordChange(LogIndex index, StagedPoint& point) {
  point.changing_write_number = write_number_;
  if (records_images_) return;
  changes_.RecordPoint(index, point.key,
                       point.record.exists ? std::optional(point.record.hash.low) : std::nullopt);
}

std::optional<HashRange> WriteStage::SpanOfBatch() const {
  if (is_feed_) {
    return feed_write_->has_span() ? std::optional(DecodeRange(feed_write_->span())) : std::nullopt;
  }
  HashRange span{UINT64_MAX, 0};
  std::optional<std::string_view> tenant;
  bool has_one_tenant = true;
  for (const size_t position : touched_) {
    if (points_[position].changing_write_number != write_number_) continue;
    const PointId& id = points_[position].id;
    span = {std::min(span.first, id.ShardingHash()), std::max(span.last, id.ShardingHash())};
    has_one_tenant &= id.has_tenant() && tenant.value_or(id.tenant()) == id.tenant();
    tenant = id.tenant();
  }
  // The shard has all of the tenant, or all of the collection.
  const HashRange unit = has_one_tenant ? TenantRangeAt(span.first) : HashRange();
  return store_.descriptor()->range.Contains(unit) ? std::optional(span) : std::nullopt;
}

Status WriteStage::RecordImages(LogIndex index, Result* result) {
  const std::optional<HashRange> span = SpanOfBatch();
  // A standby applies the images as one log entry.
  const uint64_t bytes_max = header_.change_bytes_max / 2;
  uint64_t bytes = 0;
  const Schema& schema = store_.schema();
  for (const size_t position : touched_) {
    const StagedPoint& point = points_[position];
    const StagedRecord& record = point.record;
    if (point.changing_write_number != write_number_) continue;
    if (!record.exists) {
      changes_.RecordAtomic(index, point.key, std::nullopt, {}, span);
      continue;
    }
    std::vector<NamedVector> stored;
    if (!point.vectors_changed) {
      VECTRON_ASSIGN_OR_RETURN(stored, store_.ReadVectors(point.key, record.header, {}, nullptr));
    }
    internal::Change::Image image;
    image.set_payload(
        std::string(batch_.ValueAt(record.batch_location).substr(kRecordHeaderBytes)));
    image.set_written_at_s(record.header.written_at_s);
    for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
      for (const NamedVector& vector : point.vectors_changed ? point.vectors : stored) {
        if (schema.Find(vector.name) != field_number) continue;
        image.set_vector_mask(image.vector_mask() | BitOf(field_number));
        image.add_vectors(
            std::string(EncodeVector(schema.vector(field_number), vector, &encoded_vector_)));
        bytes += ContentBytes(vector);
      }
    }
    bytes += point.key.size() + image.payload().size();
    if (bytes > bytes_max && !is_feed_) {
      *result = OverBudget(fmt::format(
          "its points have more than {} bytes, and the collection's changes are being followed",
          bytes_max));
      return OkStatus();
    }
    changes_.RecordAtomic(index, point.key, record.hash.low, std::move(image), span);
  }
  return OkStatus();
}

Status WriteStage::OverBudget(std::string_view message) const {
  if (!is_atomic_batch_) return MakeError(Reason::kLimitExceeded, message);
  return MakeError(Reason::kNotAtomic, fmt::format("the batch cannot be atomic: {}", message));
}

Status WriteStage::CountScan(uint64_t bytes) {
  if (bytes > scan_bytes_left_) {
    return OverBudget(
        "the write exceeds its scan budget; write fewer points per request, or use fewer "
        "conditions or keys");
  }
  scan_bytes_left_ -= bytes;
  scan_bytes_ += bytes;
  return OkStatus();
}

std::vector<size_t> WriteStage::TrackPoints(std::span<const PointId> ids) {
  std::vector<size_t> tracked_positions;
  absl::flat_hash_set<size_t> seen;
  tracked_positions.reserve(ids.size());
  seen.reserve(ids.size());
  for (const PointId& id : ids) {
    const auto [it, is_new] = positions_.try_emplace(id, points_.size());
    if (!seen.insert(it->second).second) continue;
    tracked_positions.push_back(it->second);
    StagedPoint& point = is_new ? points_.emplace_back() : points_[it->second];
    if (point.write_number == write_number_) continue;
    if (is_new) {
      point.id = id;
      point.key = id.Key();
    } else {
      originals_.emplace_back(it->second, point);
    }
    point.write_number = write_number_;
    touched_.push_back(it->second);
  }
  return tracked_positions;
}

Status WriteStage::LoadRecordInfo(std::span<const size_t> positions) {
  std::vector<size_t> unloaded;
  for (const size_t position : positions) {
    if (!points_[position].record.is_loaded) unloaded.push_back(position);
  }
  return VisitRecords(
      unloaded, [](const StagedPoint&, const std::optional<RecordView>&) { return OkStatus(); });
}

StatusOr<std::vector<std::optional<std::string>>> WriteStage::ReadStored(
    std::span<const size_t> positions) {
  // The numbers say which points exist, and are cheaper to look up than the records.
  std::vector<std::string> keys;
  for (const size_t position : positions) {
    if (!points_[position].record.is_loaded) keys.push_back(points_[position].key);
  }
  VECTRON_ASSIGN_OR_RETURN(const std::vector<Number> numbers, NumberReader(&store_).Find(keys));
  auto number = numbers.begin();
  keys.clear();
  std::vector<size_t> stored;
  for (size_t i = 0; i < positions.size(); ++i) {
    StagedRecord& record = points_[positions[i]].record;
    if (!record.is_loaded) record.stored_number = *number++;
    if (record.stored_number == 0 || record.changed) continue;
    stored.push_back(i);
    keys.push_back(points_[positions[i]].key);
  }
  std::vector<std::optional<std::string>> records(positions.size());
  if (keys.empty()) return records;
  VECTRON_ASSIGN_OR_RETURN(auto read, store_.ReadRecords(keys, nullptr));
  for (size_t i = 0; i < stored.size(); ++i) {
    if (!read[i].has_value()) return MissingRecordError(store_);
    records[stored[i]] = std::move(read[i]);
  }
  return records;
}

template <typename Visit>
Status WriteStage::VisitRecords(std::span<const size_t> positions, Visit&& visit) {
  for (size_t first = 0; first < positions.size(); first += kRecordsPerRead) {
    const auto batch_positions =
        positions.subspan(first, std::min(kRecordsPerRead, positions.size() - first));
    VECTRON_ASSIGN_OR_RETURN(const auto stored, ReadStored(batch_positions));
    for (size_t i = 0; i < batch_positions.size(); ++i) {
      StagedPoint& point = points_[batch_positions[i]];
      StagedRecord& staged = point.record;
      std::optional<std::string_view> record = stored[i];
      if (staged.exists && staged.changed) record = batch_.ValueAt(staged.batch_location);
      std::optional<RecordView> view;
      if (record.has_value()) {
        VECTRON_ASSIGN_OR_RETURN(view, DecodeRecord(*record));
      }
      if (!std::exchange(staged.is_loaded, true) && view.has_value()) {
        staged.exists = true;
        staged.header = view->header;
        staged.size_bytes = record->size();
        staged.hash = HashPoint(point.key, *record);
        VECTRON_ASSIGN_OR_RETURN(staged.exact_vector_bytes,
                                 ReadExactVectorBytes(store_, point.key, view->header, nullptr));
      }
      VECTRON_RETURN_IF_ERROR(visit(point, view));
    }
  }
  return OkStatus();
}

void WriteStage::SubtractFromState(const StagedPoint& point) {
  if (!point.record.exists) return;
  state_.hash.Remove(point.record.hash);
  CountUsage(point, -1);
  state_.garbage.record_bytes += point.record.size_bytes;
  state_.totals.Count(LiveHeader(point.record.header, store_.schema()),
                      point.record.exact_vector_bytes, -1);
}

void WriteStage::Put(StagedPoint& point, RecordHeader header, std::string_view payload,
                     uint32_t written_at_s) {
  header.written_at_s = written_at_s != 0 ? written_at_s : header_.time_s;
  SubtractFromState(point);
  const EncodedRecordHeader encoded = EncodeRecordHeader(header);
  const std::string_view parts[] = {{encoded.data(), encoded.size()}, payload};
  StagedRecord& record = point.record;
  record.batch_location = batch_.Put(Store::kPoints, point.key, parts);
  record.exists = true;
  record.changed = true;
  record.header = header;
  record.size_bytes = record.batch_location.size;
  record.exact_vector_bytes = ExactVectorBytes(store_.schema(), header);
  record_bytes_ += point.key.size() + record.size_bytes;
  record.hash = HashPoint(point.key, batch_.ValueAt(record.batch_location));
  state_.hash.Add(record.hash);
  CountUsage(point, 1);
  state_.totals.Count(header, record.exact_vector_bytes, 1);
  RecordChange(LogIndex(header.version), point);
}

void WriteStage::Remove(LogIndex index, StagedPoint& point) {
  SubtractFromState(point);
  batch_.Delete(Store::kPoints, point.key);
  for (size_t field_number = 0; field_number < store_.schema().size(); ++field_number) {
    if (!point.record.header.Has(field_number)) continue;
    DeleteVector(point, field_number);
  }
  point.record.exists = false;
  point.record.changed = true;
  point.vectors_changed = true;
  point.vectors.clear();
  RecordChange(index, point);
}

Status WriteStage::CheckVectors(std::span<const Point> points) const {
  for (size_t i = 0; i < points.size(); ++i) {
    const Status check_status = store_.schema().Check(points[i]);
    if (check_status.ok()) continue;
    return Annotate(check_status, fmt::format("point {} (id {})", i, points[i].id.ToString()));
  }
  return OkStatus();
}

void WriteStage::PutVector(const StagedPoint& point, size_t field_number,
                           const NamedVector& vector) {
  const std::string_view bytes =
      EncodeVector(store_.schema().vector(field_number), vector, &encoded_vector_);
  vector_bytes_ += ContentBytes(vector);
  batch_.Put(Store::kVectors, VectorKey(field_number, point.key), bytes);
  if (point.record.exists && point.record.header.Has(field_number)) ++state_.garbage.vector_count;
}

void WriteStage::DeleteVector(const StagedPoint& point, size_t field_number) {
  batch_.Delete(Store::kVectors, VectorKey(field_number, point.key));
  ++state_.garbage.vector_count;
}

void WriteStage::RemoveVector(StagedPoint& point, size_t field_number, RecordHeader* header) {
  if (!header->Has(field_number)) return;
  header->vector_mask &= static_cast<uint16_t>(~BitOf(field_number));
  DeleteVector(point, field_number);
  EraseVector(store_.schema().vector(field_number).name, &point.vectors);
}

Status WriteStage::PlaceVectors(std::string_view payload, std::vector<NamedVector>* vectors) const {
  if (!has_derived_fields_ && std::none_of(vectors->begin(), vectors->end(), IsDerivedVector))
    return OkStatus();
  return PlaceDerivedVectors(store_.schema().vectors(), payload, vectors);
}

Status WriteStage::RemoveOutdatedVectors(StagedPoint& point, std::string_view old_payload,
                                         std::string_view payload, RecordHeader* header,
                                         Status* rejection) {
  std::vector<size_t> outdated;
  for (size_t field_number = 0; field_number < store_.schema().size(); ++field_number) {
    const TextSource& source = store_.schema().vector(field_number).source;
    if (source.empty() || !header->Has(field_number)) continue;
    VECTRON_ASSIGN_OR_RETURN(const std::string old_text, source.TextOf(old_payload));
    VECTRON_ASSIGN_OR_RETURN(const std::string text, source.TextOf(payload));
    if (text != old_text) outdated.push_back(field_number);
  }
  if (outdated.empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(LoadVectors({&positions_.at(point.id), 1}, rejection));
  VECTRON_RETURN_IF_ERROR(*rejection);
  for (const size_t field_number : outdated) RemoveVector(point, field_number, header);
  DescribeVectors(store_.schema(), point.vectors, header);
  return OkStatus();
}

StatusOr<WriteStage::ConditionResult> WriteStage::EvaluateCondition(
    std::span<const size_t> positions, const FilterRef& condition) {
  ConditionResult evaluation;
  const StatusOr<Filter> filter = CompileFilter(condition);
  if (!filter.ok()) {
    evaluation.rejection = Annotate(filter.status(), "invalid condition");
    return evaluation;
  }
  const ConditionIdSets id_sets(store_);
  if (!positions.empty()) {
    VECTRON_RETURN_IF_ERROR(
        id_sets.Check(*filter, points_[positions.front()].id.tenant(), &evaluation.rejection));
  }
  if (!evaluation.rejection.ok()) return evaluation;
  Status over_budget;
  const auto evaluate = [&](const StagedPoint& point,
                            const std::optional<RecordView>& current) -> Status {
    bool passes = current.has_value();
    if (passes) over_budget = CountScan(ScanBytes(condition, current->payload.size()));
    VECTRON_RETURN_IF_ERROR(over_budget);
    if (passes && !filter->empty()) {
      FilterInput filter_input = FilterInputOf(point.id, *current, store_.schema());
      filter_input.id_sets = &id_sets;
      const StatusOr<bool> matched = Matches(*filter, filter_input);
      VECTRON_RETURN_IF_ERROR(id_sets.failure());
      // Reject only this write. Returning the error would stop every replica that applies it.
      if (!matched.ok()) evaluation.rejection = Annotate(matched.status(), point.id.ToString());
      passes = matched.value_or(false);
    }
    evaluation.passes.push_back(passes);
    if (!current.has_value() && !evaluation.missing.has_value()) evaluation.missing = point.id;
    if (passes && !IsExcluded(point.record)) {
      evaluation.payload_bytes += current->payload.size();
    }
    return OkStatus();
  };
  const Status visited = VisitRecords(positions, evaluate);
  if (over_budget.ok()) {
    VECTRON_RETURN_IF_ERROR(visited);
  } else {
    evaluation.rejection = over_budget;
  }
  return evaluation;
}

Status WriteStage::ApplyOp(LogIndex index, UpsertPoints op, Result* result) {
  const Schema& schema = store_.schema();
  Status rejection = CheckVectors(op.points);
  if (!rejection.ok()) {
    *result = std::move(rejection);
    return OkStatus();
  }
  const std::vector<size_t> point_positions = TrackPoints(IdsOf(op.points));
  if (point_positions.size() < op.points.size()) {
    // If an id occurs more than once, the last point wins.
    absl::flat_hash_map<PointId, size_t> last;
    for (size_t i = 0; i < op.points.size(); ++i) last[op.points[i].id] = i;
    std::vector<Point> unique_points;
    for (const size_t position : point_positions) {
      unique_points.push_back(std::move(op.points[last.at(points_[position].id)]));
    }
    op.points = std::move(unique_points);
  }
  ConditionResult evaluation;
  if (op.condition.empty()) {
    VECTRON_RETURN_IF_ERROR(LoadRecordInfo(point_positions));
    evaluation.passes.assign(point_positions.size(), true);
  } else {
    VECTRON_ASSIGN_OR_RETURN(evaluation, EvaluateCondition(point_positions, op.condition));
  }
  if (!evaluation.rejection.ok()) {
    *result = evaluation.rejection;
    return OkStatus();
  }
  uint64_t changed_count = 0;
  for (size_t i = 0; i < point_positions.size(); ++i) {
    StagedPoint& staged = points_[point_positions[i]];
    const bool exists = staged.record.exists;
    if (exists && (op.mode == UpdateMode::kInsertOnly || !evaluation.passes[i])) continue;
    if (!exists && op.mode == UpdateMode::kUpdateOnly) continue;
    Point& point = op.points[i];
    RecordHeader header;
    header.version = index.value();
    // A feed copies points that another shard has already checked.
    if (!is_feed_) VECTRON_RETURN_IF_ERROR(PlaceVectors(point.payload, &point.vectors));
    DescribeVectors(schema, point.vectors, &header);
    for (const NamedVector& vector : point.vectors) {
      const size_t field_number = *schema.Find(vector.name);
      header.vector_mask |= BitOf(field_number);
      PutVector(staged, field_number, vector);
    }
    for (size_t field_number = 0; exists && field_number < schema.size(); ++field_number) {
      if (staged.record.header.Has(field_number) && !header.Has(field_number)) {
        DeleteVector(staged, field_number);
      }
    }
    Put(staged, header, point.payload, point.written_at_s);
    staged.vectors_changed = true;
    staged.vectors = std::move(point.vectors);
    ++changed_count;
  }
  *result = EncodeWriteResult(changed_count);
  return OkStatus();
}

Status WriteStage::LoadVectors(std::span<const size_t> positions, Status* rejection) {
  std::vector<std::pair<StagedPoint*, std::vector<NamedVector>>> loaded;
  for (const size_t position : positions) {
    StagedPoint& point = points_[position];
    if (!point.vectors_changed) {
      VECTRON_ASSIGN_OR_RETURN(auto vectors,
                               store_.ReadVectors(point.key, point.record.header, {}, nullptr));
      loaded.emplace_back(&point, std::move(vectors));
    }
    // Vectors written earlier in this batch count like vectors read from the store.
    // Replicas batch entries differently, but must agree on whether a write exceeds its budget.
    for (const NamedVector& vector : point.vectors_changed ? point.vectors : loaded.back().second) {
      *rejection = CountScan(ContentBytes(vector));
      if (!rejection->ok()) return OkStatus();
    }
  }
  for (auto& [point, vectors] : loaded) {
    for (const NamedVector& vector : vectors) vector_bytes_ += ContentBytes(vector);
    point->vectors = std::move(vectors);
    point->vectors_changed = true;
  }
  return OkStatus();
}

template <typename Alter>
Status WriteStage::ChangeVectors(LogIndex index, std::span<const size_t> point_positions,
                                 const FilterRef& condition, const Alter& alter, Result* result) {
  VECTRON_ASSIGN_OR_RETURN(const ConditionResult evaluation,
                           EvaluateCondition(point_positions, condition));
  Status rejection = evaluation.rejection;
  if (rejection.ok() && evaluation.missing.has_value() && header_.max_mod_index == 0) {
    rejection = PointNotFound(*evaluation.missing);
  }
  if (!rejection.ok()) {
    *result = std::move(rejection);
    return OkStatus();
  }
  std::vector<size_t> selected_positions;
  for (size_t i = 0; i < point_positions.size(); ++i) {
    if (evaluation.passes[i] && !IsExcluded(points_[point_positions[i]].record))
      selected_positions.push_back(point_positions[i]);
  }
  // Changing a point's vectors rewrites its record, which includes its payload. The limit on the
  // total payload bytes of a write therefore applies.
  const size_t written_count = selected_positions.size();
  if (written_count > 1 && evaluation.payload_bytes > header_.change_bytes_max) {
    *result =
        OverBudget(fmt::format("the payloads of these {} points total {} bytes, the limit is {}; "
                               "update fewer points per request",
                               written_count, evaluation.payload_bytes, header_.change_bytes_max));
    return OkStatus();
  }
  VECTRON_RETURN_IF_ERROR(LoadVectors(selected_positions, &rejection));
  if (!rejection.ok()) {
    *result = std::move(rejection);
    return OkStatus();
  }
  const auto write = [&](StagedPoint& point, const std::optional<RecordView>& current) -> Status {
    const std::string payload(current->payload);  // copied because it may point into the batch
    RecordHeader header = LiveHeader(current->header, store_.schema());
    header.version = index.value();
    VECTRON_ASSIGN_OR_RETURN(const bool is_clients, alter(point, payload, &header));
    DescribeVectors(store_.schema(), point.vectors, &header);
    // The server's own writes must not delay the point's expiry.
    Put(point, header, payload, is_clients ? 0 : header.written_at_s);
    return OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(VisitRecords(selected_positions, write));
  *result = EncodeWriteResult(selected_positions.size());
  return OkStatus();
}

Status WriteStage::ApplyOp(LogIndex index, UpdateVectors op, Result* result) {
  Status rejection = CheckVectors(op.points);
  if (!rejection.ok()) {
    *result = std::move(rejection);
    return OkStatus();
  }
  const std::vector<PointId> ids = IdsOf(op.points);
  const std::vector<size_t> point_positions = TrackPoints(ids);
  absl::flat_hash_map<size_t, std::vector<size_t>>
      updates_by_position;  // points_ index -> op.points indexes
  for (size_t i = 0; i < ids.size(); ++i) updates_by_position[positions_.at(ids[i])].push_back(i);
  const auto update = [&](StagedPoint& point, std::string_view payload,
                          RecordHeader* header) -> StatusOr<bool> {
    bool is_clients = false;
    for (const size_t i : updates_by_position.at(positions_.at(point.id))) {
      is_clients |=
          !std::all_of(op.points[i].vectors.begin(), op.points[i].vectors.end(), IsDerivedVector);
      VECTRON_RETURN_IF_ERROR(PlaceVectors(payload, &op.points[i].vectors));
      for (NamedVector& vector : op.points[i].vectors) {
        const size_t field_number = *store_.schema().Find(vector.name);
        header->vector_mask |= BitOf(field_number);
        PutVector(point, field_number, vector);
        EraseVector(vector.name, &point.vectors);
        point.vectors.push_back(std::move(vector));
      }
    }
    return is_clients;
  };
  return ChangeVectors(index, point_positions, op.condition, update, result);
}

Status WriteStage::ApplyOp(LogIndex index, DeleteVectors op, Result* result) {
  std::vector<size_t> field_numbers;
  for (const std::string& name : op.names) {
    const StatusOr<size_t> field_number = store_.schema().Require(name);
    if (!field_number.ok()) {
      *result = field_number.status();
      return OkStatus();
    }
    field_numbers.push_back(*field_number);
  }
  const auto remove = [&](StagedPoint& point, std::string_view, RecordHeader* header) {
    for (const size_t field_number : field_numbers) RemoveVector(point, field_number, header);
    return StatusOr<bool>(true);
  };
  return ChangeVectors(index, TrackPoints(op.ids), {}, remove, result);
}

Status WriteStage::ApplyOp(LogIndex index, DeletePoints op, Result* result) {
  const std::vector<size_t> point_positions = TrackPoints(op.ids);
  VECTRON_RETURN_IF_ERROR(LoadRecordInfo(point_positions));
  uint64_t deleted_count = 0;
  for (const size_t position : point_positions) {
    const StagedRecord& record = points_[position].record;
    // A target inherits the deletion of a point that it never got, because readers may have it.
    if (!record.exists && state_.resharding.is_filling()) RecordChange(index, points_[position]);
    if (!record.exists || IsExcluded(record)) continue;
    Remove(index, points_[position]);
    ++deleted_count;
  }
  *result = EncodeWriteResult(deleted_count);
  return OkStatus();
}

Status WriteStage::ApplyOp(LogIndex index, ChangeIdSet op, Result* result) {
  VECTRON_CHECK(points_.empty());
  return KeyStateOfMarker(op.name) == KeyState::kImplicit ? StageIdSet(index, &op, result)
                                                          : StageKeyMarker(index, &op, result);
}

Status WriteStage::StageIdSet(LogIndex index, ChangeIdSet* op, Result* result) {
  // Estimate the garbage that this change leaves in the store. The exact amount is not known here,
  // because it depends on the size of the set that is replaced or dropped.
  if (op->kind != ChangeIdSet::Kind::kAdd) {
    state_.garbage.record_bytes += (op->ids.size() + 1) * sizeof(uint64_t);
  }
  const std::string tenant(TenantOfName(op->name));
  const UsageRule rule = tenant.empty() ? UsageRule::kEstimate : tenants_.at(tenant).rule;
  int64_t added_bytes = 0;
  StatusOr<uint64_t> changed_count;
  VECTRON_RETURN_IF_ERROR(StageIdSetChange(store_.database(), index, op, scope_, &batch_,
                                           &state_.hash, rule, &added_bytes, &changed_count));
  *result = ResultOf(changed_count);
  changes_.RecordIdSet(index, *op);
  ChangeIdSet& change = id_set_changes_.emplace_back(ChangeIdSet{op->name, op->kind});
  if (op->kind == ChangeIdSet::Kind::kAdd || op->kind == ChangeIdSet::Kind::kRemove)
    change.ids = op->ids;
  if (!tenant.empty()) usage_changes_[tenant].size_bytes += added_bytes;
  return OkStatus();
}

// A tenant has at most one marker, which does not count toward its size. kAdd sets it like
// kReplace, unless the key is deleted. Nothing else rejects a write that gets here, so the entry
// can change at once.
Status WriteStage::StageKeyMarker(LogIndex index, ChangeIdSet* op, Result* result) {
  const auto stage = [&](ChangeIdSet* change) {
    int64_t ignored_bytes = 0;
    changes_.RecordIdSet(index, *change);
    StatusOr<uint64_t> changed_count;
    const Status staged =
        StageIdSetChange(store_.database(), index, change, scope_, &batch_, &state_.hash,
                         UsageRule::kEstimate, &ignored_bytes, &changed_count);
    *result = ResultOf(changed_count);
    return staged;
  };
  const std::string tenant(TenantOfName(op->name));
  const KeyState state = KeyStateOfMarker(op->name);
  KeyState& current = tenants_.at(tenant).key;
  if (op->kind == ChangeIdSet::Kind::kAdd) {
    if (current == KeyState::kDeleted) {
      *result = MakeError(Reason::kPermissionDenied,
                          "a tenant's credential cannot create a shard key that was deleted");
      return OkStatus();
    }
    op->kind = ChangeIdSet::Kind::kReplace;
  }
  if (op->kind == ChangeIdSet::Kind::kDelete) {
    if (current == state) current = KeyState::kImplicit;
  } else {
    if (current != state && current != KeyState::kImplicit) {
      ChangeIdSet drop{KeyMarkerOf(tenant, current), ChangeIdSet::Kind::kDelete};
      VECTRON_RETURN_IF_ERROR(stage(&drop));
    }
    current = state;
  }
  usage_changes_.try_emplace(tenant);
  return stage(op);
}

// A tenant can have millions of points, so only their numbers are kept.
Status WriteStage::ApplyOp(LogIndex index, DeleteTenant op, Result* result) {
  VECTRON_CHECK(points_.empty());
  uint64_t deleted_count = 0;
  storage::IterateOptions keys = KeysWithPrefix(PointId::KeyPrefixOf(op.tenant), nullptr);
  keys.read.fill_cache = false;
  const auto it = store_.database().NewIterator(Store::kPoints, std::move(keys));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    StagedPoint point;
    point.key = it->key();
    VECTRON_ASSIGN_OR_RETURN(point.id, PointId::FromKey(point.key));
    if (scope_ && !scope_(point.id)) continue;
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    point.record.exists = true;
    point.record.header = record.header;
    point.record.hash = HashPoint(point.key, it->value());
    point.record.size_bytes = it->value().size();
    VECTRON_ASSIGN_OR_RETURN(point.record.exact_vector_bytes,
                             ReadExactVectorBytes(store_, point.key, record.header, nullptr));
    Remove(index, point);
    VECTRON_ASSIGN_OR_RETURN(const auto number, NumberReader(&store_).Find({&point.key, 1}));
    numbers_.Remove(point.key, number.front());
    ++deleted_count;
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  const auto drop_set = [&](const std::string& name, const IdSetInfo&) {
    ChangeIdSet drop{name, ChangeIdSet::Kind::kDelete};
    const KeyState key = KeyStateOfMarker(name);
    if (key == KeyState::kImplicit) return StageIdSet(index, &drop, result);
    return key == KeyState::kDeleted ? OkStatus() : StageKeyMarker(index, &drop, result);
  };
  VECTRON_RETURN_IF_ERROR(IdSetReader(&store_.database()).ForEachSet(drop_set, op.tenant));
  *result = EncodeWriteResult(deleted_count);
  return OkStatus();
}

Status WriteStage::ApplyOp(LogIndex index, AtomicBatch op, Result* result) {
  std::string counts;
  for (size_t i = 0; i < op.steps.size(); ++i) {
    WriteStep& step = op.steps[i];
    Status rejection;
    // Each step has this limit too, so a batch writes at most twice as much.
    if (record_bytes_ > header_.change_bytes_max) {
      rejection = OverBudget(
          fmt::format("the earlier operations write more than {} bytes", header_.change_bytes_max));
    }
    if (rejection.ok() && !step.filter.empty())
      VECTRON_RETURN_IF_ERROR(UpdateMatches(op.read_index, &step, &rejection));
    // Only the operations that list whole points have conditions.
    absl::flat_hash_set<PointId> required;
    if (op.aborts_on_failed_condition) {
      for (const Point& point : WrittenPoints(step.op)) required.insert(point.id);
    }
    if (rejection.ok()) {
      VECTRON_RETURN_IF_ERROR(ApplyAnyOp(index, std::move(step.op), result));
      rejection = result->status();
    }
    if (rejection.ok() && *DecodeWriteResult(**result) < required.size()) {
      rejection = MakeError(
          Reason::kConditionFailed,
          "a point does not meet the update's mode or filter, so the batch was not applied");
    }
    if (!rejection.ok()) {
      *result = Annotate(rejection, fmt::format("operations[{}]", i));
      return OkStatus();
    }
    counts += **result;
  }

  *result = std::move(counts);
  return OkStatus();
}

Status WriteStage::UpdateMatches(LogIndex read_index, WriteStep* step, Status* rejection) {
  std::vector<PointId>* const ids = MutableIdsOf(&step->op);
  if (ids == nullptr) {
    *rejection = InvalidArgument("the operation cannot have a filter");
    return OkStatus();
  }
  const std::string tenant(step->tenant());
  LogIndex last_write = state_.last_write;
  if (!tenant.empty()) {
    VECTRON_ASSIGN_OR_RETURN(const TenantEntry* entry, EntryOf(tenant));
    last_write = entry->last_write;
    if (!entry->has_data()) ids->clear();
  }
  if (last_write > read_index) {
    *rejection = MakeError(Reason::kUnavailable, "another write has overtaken the batch");
    return OkStatus();
  }
  constexpr uint64_t kScanBytesPerPoint = 16;
  *rejection = CountScan(touched_.size() * kScanBytesPerPoint);
  if (!rejection->ok()) return OkStatus();
  std::erase_if(*ids, [this](const PointId& id) {
    const auto staged = positions_.find(id);
    return staged != positions_.end() && points_[staged->second].write_number == write_number_;
  });
  std::vector<size_t> positions = touched_;
  std::erase_if(positions,
                [&](size_t position) { return points_[position].id.tenant() != tenant; });
  VECTRON_ASSIGN_OR_RETURN(const ConditionResult evaluation,
                           EvaluateCondition(positions, step->filter));
  *rejection = evaluation.rejection;
  for (size_t i = 0; rejection->ok() && i < positions.size(); ++i) {
    if (evaluation.passes[i]) ids->push_back(points_[positions[i]].id);
  }
  return OkStatus();
}

Status WriteStage::CheckPayload(std::string_view payload, std::string_view current,
                                size_t written_count, uint64_t written_bytes) const {
  // A payload stored under a higher limit may stay oversized, but may not grow.
  if (payload.size() > std::max<uint64_t>(header_.payload_bytes_max, current.size())) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the payload would have {} bytes, the limit is {}", payload.size(),
                                 header_.payload_bytes_max));
  }
  // The first point is exempt from the total limit, because a write to one point cannot be split.
  if (written_count == 0 || written_bytes + payload.size() <= header_.change_bytes_max)
    return OkStatus();
  return OverBudget(
      fmt::format("the payloads of {} points would total {} bytes, the limit is {}; update fewer "
                  "points per request",
                  written_count + 1, written_bytes + payload.size(), header_.change_bytes_max));
}

template <typename NewPayload>
Status WriteStage::ChangePayloads(LogIndex index, std::span<const PointId> ids,
                                  const NewPayload& new_payload, Result* result) {
  const std::vector<size_t> point_positions = TrackPoints(ids);
  // The new records may be many times larger than the log entry. To avoid holding a second copy,
  // each record is added to the batch as soon as it is built.
  uint64_t written_bytes = 0;
  uint64_t changed_count = 0;
  Status rejection;
  const auto change = [&](StagedPoint& point, const std::optional<RecordView>& current) -> Status {
    if (IsExcluded(point.record)) return OkStatus();
    if (!current.has_value()) return rejection = PointNotFound(point.id);
    const StatusOr<std::string> payload = new_payload(current->payload);
    rejection = payload.ok()
                    ? CheckPayload(*payload, current->payload, changed_count, written_bytes)
                    : payload.status();
    if (!rejection.ok()) {
      return rejection = Annotate(rejection, fmt::format("point {}", point.id.ToString()));
    }
    written_bytes += payload->size();
    RecordHeader header = LiveHeader(current->header, store_.schema());
    if (header.vector_mask != current->header.vector_mask) {
      // A vector field was removed after the record was written, so recompute the hash without it.
      // The record is older than this batch, so its vectors can be read from the store.
      VECTRON_ASSIGN_OR_RETURN(const std::vector<NamedVector> vectors,
                               store_.ReadVectors(point.key, header, {}, nullptr));
      DescribeVectors(store_.schema(), vectors, &header);
    }
    if (has_derived_fields_) {
      VECTRON_RETURN_IF_ERROR(
          RemoveOutdatedVectors(point, current->payload, *payload, &header, &rejection));
    }
    header.version = index.value();
    Put(point, header, *payload);
    ++changed_count;
    return OkStatus();
  };
  const Status visited = VisitRecords(point_positions, change);
  if (rejection.ok()) {
    VECTRON_RETURN_IF_ERROR(visited);
    *result = EncodeWriteResult(changed_count);
    return OkStatus();
  }
  *result = std::move(rejection);
  return OkStatus();
}

Status WriteStage::ApplyOp(LogIndex index, SetPayload op, Result* result) {
  const auto merge = [&](std::string_view payload) -> StatusOr<std::string> {
    // An existing payload may exceed the limit. See CheckPayload.
    const uint64_t bytes_max = std::max<uint64_t>(header_.payload_bytes_max, payload.size());
    VECTRON_RETURN_IF_ERROR(CountScan(ScanBytes(op, payload.size(), bytes_max)));
    return MergeIntoPayload(payload, op.at, op.payload, bytes_max);
  };
  return ChangePayloads(index, op.ids, merge, result);
}

Status WriteStage::ApplyOp(LogIndex index, OverwritePayload op, Result* result) {
  const auto replace = [&](std::string_view) { return StatusOr<std::string>(op.payload); };
  return ChangePayloads(index, op.ids, replace, result);
}

Status WriteStage::ApplyOp(LogIndex index, DeletePayloadKeys op, Result* result) {
  const auto remove = [&](std::string_view payload) -> StatusOr<std::string> {
    if (payload.empty()) return std::string();
    VECTRON_RETURN_IF_ERROR(CountScan(ScanBytes(op, payload.size())));
    VECTRON_ASSIGN_OR_RETURN(std::string rest, RemoveJsonKeys(payload, op.keys));
    if (op.paths.empty()) return rest;
    return RemoveFromPayload(rest, op.paths);
  };
  return ChangePayloads(index, op.ids, remove, result);
}

Status WriteStage::ApplyOp(LogIndex index, ClearPayload op, Result* result) {
  const auto clear = [](std::string_view) { return StatusOr<std::string>(std::string()); };
  return ChangePayloads(index, op.ids, clear, result);
}

}  // namespace vectron::shard
