#include "shard/maintenance/batch_builder.h"

#include <utility>
#include <variant>

#include "model/write_codec.h"
#include "shard/store/id_set_store.h"
#include "shard/store/record.h"

namespace vectron::shard {

bool BatchBuilder::IsFull() const {
  constexpr size_t kStepsMax = 8'192;
  return bytes_ >= options_.bytes_max || step_count_ >= kStepsMax;
}

bool BatchBuilder::Sends(const PointId& id, const HashRange& range) const {
  return range.Contains(id.ShardingHash()) &&
         (options_.tenant.empty() || id.tenant() == options_.tenant);
}

bool BatchBuilder::SendsIdSet(const std::string& name, const HashRange& range) const {
  const std::string_view tenant = TenantOfName(name);
  return TenantRange(tenant).Overlaps(range) &&
         (options_.tenant.empty() || tenant == options_.tenant);
}

Status BatchBuilder::AddPoints(const HashRange& range, uint64_t version_max, std::string* key) {
  storage::IterateOptions keys =
      KeysWithPrefix(PointId::KeyPrefixOf(options_.tenant), snapshot_, *key);
  keys.read.fill_cache = false;
  const auto it = store_.database().NewIterator(Store::kPoints, std::move(keys));
  for (it->SeekToFirst(); it->Valid() && !IsFull(); it->Next(), ++step_count_) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key()));
    if (!Sends(id, range)) continue;
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    if (record.header.version <= version_max)
      VECTRON_RETURN_IF_ERROR(AddPoint(std::move(id), record));
  }
  *key = it->Valid() ? std::string(it->key()) : "";
  return it->status();
}

Status BatchBuilder::AddPoint(PointId id, const RecordView& record) {
  const std::string key = id.Key();
  Point& point = upsert_.points.emplace_back(Point{std::move(id), {}, std::string(record.payload)});
  point.written_at_s = record.header.written_at_s;
  bytes_ += key.size() + point.payload.size();
  if (options_.omits_vectors) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(point.vectors, store_.ReadVectors(key, record.header, {}, snapshot_));
  for (const NamedVector& vector : point.vectors) bytes_ += ContentBytes(vector);
  return OkStatus();
}

Status BatchBuilder::AddImage(PointId id, const internal::Change& change) {
  const internal::Change::Image& image = change.image();
  Point& point = upsert_.points.emplace_back(Point{std::move(id), {}, image.payload()});
  point.written_at_s = image.written_at_s();
  bytes_ += change.point_key().size() + point.payload.size();
  if (options_.omits_vectors) return OkStatus();
  const Schema& schema = store_.schema();
  const RecordHeader all{.version = change.version(),
                         .vector_mask = static_cast<uint16_t>(image.vector_mask())};
  const RecordHeader live = LiveHeader(all, schema);
  auto bytes = image.vectors().begin();
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (!all.Has(field_number)) continue;
    if (bytes == image.vectors().end()) return Corruption("a recorded change lacks a vector");
    const std::string& stored = *bytes++;
    if (!live.Has(field_number)) continue;
    VECTRON_ASSIGN_OR_RETURN(point.vectors.emplace_back(),
                             DecodeVector(schema.vector(field_number), stored));
    bytes_ += ContentBytes(point.vectors.back());
  }
  return OkStatus();
}

Status BatchBuilder::AddPointChange(const internal::Change& change, PointId id) {
  if (!Sends(id, options_.range)) return OkStatus();
  // Without a change log, a change does not say whether it is a deletion, and has no place in the
  // receiver's log.
  const bool is_logged = change.version() != 0;
  const uint64_t index = is_logged ? change.index() : 0;
  const bool overtakes = change.is_deletion() ? !upsert_.points.empty() : !delete_.ids.empty();
  const auto span = change.has_span() ? std::optional(DecodeRange(change.span())) : std::nullopt;
  if (index != change_index_ || change.is_atomic() != is_atomic_ || span != span_ ||
      (is_logged && overtakes)) {
    Finish();
  }
  span_ = span;
  change_index_ = index;
  is_atomic_ = change.is_atomic();
  if (change.has_image()) return AddImage(std::move(id), change);
  if (!change.is_deletion()) {
    VECTRON_ASSIGN_OR_RETURN(const auto records,
                             store_.ReadRecords({&change.point_key(), 1}, snapshot_));
    if (records[0].has_value()) {
      VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(*records[0]));
      // If the point has been written again, a later change will send it.
      if (record.header.version > (is_logged ? change.version() : change.index()))
        return OkStatus();
      return AddPoint(std::move(id), record);
    }
    if (is_logged) return OkStatus();
  }
  bytes_ += change.point_key().size();
  delete_.ids.push_back(std::move(id));
  return OkStatus();
}

Status BatchBuilder::AddIdSetChange(const internal::Change& change, const HashRange& range,
                                    std::string* key) {
  change_index_ = change.version() != 0 ? change.index() : 0;
  is_atomic_ = false;
  span_.reset();
  if (!change.has_set_ids()) return AddIdSet(change.id_set(), range, key);
  VECTRON_ASSIGN_OR_RETURN(WriteOp op, FromProto<WriteOp>(change.set_ids()));
  auto* const set = std::get_if<ChangeIdSet>(&op);
  if (set == nullptr) return Corruption("a recorded change is malformed");
  std::erase_if(set->ids, [&](const PointId& id) { return !Sends(id, range); });
  for (const PointId& id : set->ids) CountStep(sizeof(uint64_t) + id.key_bytes());
  AddWrite(op);
  return OkStatus();
}

// The page is of the set as it is now.
Status BatchBuilder::AddIdSet(const std::string& name, const HashRange& range, std::string* key) {
  const IdSetReader reader(&store_.database(), snapshot_);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> set, reader.Find(name));
  ChangeIdSet page{name, ChangeIdSet::Kind::kReplace};
  std::optional<PointId> from;
  if (!key->empty()) {
    page.kind = ChangeIdSet::Kind::kAdd;
    VECTRON_ASSIGN_OR_RETURN(from, PointId::FromKey(*key));
    key->clear();
  }
  if (set.has_value()) {
    VECTRON_RETURN_IF_ERROR(reader.ForEachId(*set, from, [&](PointId id) -> StatusOr<bool> {
      if (IsFull()) {
        *key = id.Key();
        return false;
      }
      CountStep(id.key_bytes());
      if (Sends(id, range)) page.ids.push_back(std::move(id));
      return true;
    }));
  } else {
    page.kind = ChangeIdSet::Kind::kDelete;
  }
  AddWrite(std::move(page));
  return OkStatus();
}

void BatchBuilder::AddWrite(const WriteOp& op) {
  internal::ShardCommand* const write = batch_.add_writes();
  ToProto(op, write);
  write->set_change_index(change_index_);
  write->set_is_atomic(is_atomic_);
  if (span_.has_value()) ToProto(*span_, write->mutable_span());
}

void BatchBuilder::Finish() {
  if (!upsert_.points.empty()) AddWrite(std::exchange(upsert_, {}));
  if (!delete_.ids.empty()) AddWrite(std::exchange(delete_, {}));
}

const std::string& IdSetOf(const internal::Change& change) {
  return change.has_set_ids() ? change.set_ids().change_id_set().name() : change.id_set();
}

Status ForEachChange(const Store& store, const storage::Snapshot* snapshot, uint64_t first,
                     absl::FunctionRef<StatusOr<bool>(uint64_t, const internal::Change&)> visit) {
  const auto it =
      store.database().NewIterator(Store::kMeta, {.read = {.snapshot = snapshot},
                                                  .lower_bound = Store::ChangeKey(first),
                                                  .upper_bound = Store::ChangeKey(UINT64_MAX)});
  internal::Change change;
  it->SeekToFirst();
  for (uint64_t number = first; it->Valid(); it->Next(), ++number) {
    if (it->key() != Store::ChangeKey(number) ||
        !change.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()))) {
      return Corruption("a recorded change is missing or malformed");
    }
    VECTRON_ASSIGN_OR_RETURN(const bool should_continue, visit(number, change));
    if (!should_continue) break;
  }
  return it->status();
}

}  // namespace vectron::shard
