#include "shard/maintenance/feed_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "model/write_codec.h"
#include "shard/apply/change_feed.h"
#include "shard/apply/write_outcome.h"
#include "shard/state/shard_state.h"
#include "shard/store/id_set_store.h"
#include "shard/store/record.h"

namespace vectron::shard {
namespace {

using internal::Change;
using internal::FeedBatch;
using internal::FeedCursor;

// A batch ends when it is this large, or after this many points, changes, ids or sessions, whether
// they belong to the target or not.
constexpr size_t kFeedBatchBytesMax = 1 << 20;
constexpr size_t kFeedBatchStepsMax = 8'192;

// Fills one batch from a snapshot of a source.
class BatchReader {
 public:
  BatchReader(const Store& store, const storage::Snapshot& snapshot, const HashRange& range,
              FeedBatch* batch)
      : store_(store),
        snapshot_(&snapshot),
        range_(range),
        batch_(*batch),
        cursor_(batch->from()) {}

  Status Run() {
    VECTRON_ASSIGN_OR_RETURN(const StoreState stored, store_.ReadState(snapshot_));
    const internal::ReshardingState& state = stored.resharding;
    if (cursor_.feed_start() == 0) cursor_.set_feed_start(state.feed_start());
    if (state.feed_start() == 0 || cursor_.feed_start() != state.feed_start()) {
      return MakeError(Reason::kStaleEpoch, "the source has lost the changes of this feed");
    }
    batch_.set_is_sealed(state.handover().is_sealed());
    if (cursor_.phase() == FeedCursor::POINTS) {
      VECTRON_RETURN_IF_ERROR(ReadPoints());
    } else if (cursor_.phase() == FeedCursor::CHANGES) {
      VECTRON_RETURN_IF_ERROR(ReadChanges());
      if (state.handover().is_sealed() && cursor_.change() >= state.change_count()) {
        cursor_.set_phase(FeedCursor::SESSIONS);
      }
    }
    if (cursor_.phase() == FeedCursor::SESSIONS) VECTRON_RETURN_IF_ERROR(ReadSessions());

    if (!upsert_.points.empty()) ToProto(std::move(upsert_), batch_.add_writes());
    if (!delete_.ids.empty()) ToProto(std::move(delete_), batch_.add_writes());
    if (cursor_.SerializeAsString() != batch_.from().SerializeAsString())
      *batch_.mutable_to() = cursor_;
    return OkStatus();
  }

 private:
  bool IsFull() const { return bytes_ >= kFeedBatchBytesMax || step_count_ >= kFeedBatchStepsMax; }
  bool IsInRange(const PointId& id) const { return range_.Contains(id.ShardingHash()); }

  Status ReadPoints() {
    for (const VectorConfig& vector : store_.descriptor()->vectors) {
      if (!IsOrphaned(vector)) continue;
      return InvalidArgument(
          fmt::format("the shard has vectors of the field \"{}\", which the collection lost in an "
                      "unsafe recovery: create that field again",
                      vector.name));
    }
    const auto it = store_.database().NewIterator(
        Store::kPoints,
        {.read = {.snapshot = snapshot_, .fill_cache = false}, .lower_bound = cursor_.key()});
    for (it->SeekToFirst(); it->Valid() && !IsFull(); it->Next(), ++step_count_) {
      VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key()));
      if (!IsInRange(id)) continue;
      VECTRON_RETURN_IF_ERROR(AddPoint(std::move(id), it->value(), cursor_.feed_start()));
    }
    cursor_.set_scanned_count(cursor_.scanned_count() + step_count_);
    cursor_.set_key(it->Valid() ? std::string(it->key()) : "");
    if (!it->Valid()) cursor_.set_phase(FeedCursor::CHANGES);
    return it->status();
  }

  // Skips a point that was written after `version_max`, because a later change will send it.
  Status AddPoint(PointId id, std::string_view record, uint64_t version_max) {
    VECTRON_ASSIGN_OR_RETURN(const RecordView view, DecodeRecord(record));
    if (view.header.version > version_max) return OkStatus();
    const std::string key = id.Key();
    Point& point = upsert_.points.emplace_back(Point{std::move(id), {}, std::string(view.payload)});
    point.written_at_s = view.header.written_at_s;
    VECTRON_ASSIGN_OR_RETURN(point.vectors, store_.ReadVectors(key, view.header, {}, snapshot_));
    bytes_ += key.size() + point.payload.size();
    for (const NamedVector& vector : point.vectors) bytes_ += ContentBytes(vector);
    return OkStatus();
  }

  Status ReadChanges() {
    const auto it = store_.database().NewIterator(
        Store::kMeta, {.read = {.snapshot = snapshot_},
                       .lower_bound = Store::ChangeKey(cursor_.change()),
                       .upper_bound = Store::ChangeKey(UINT64_MAX)});
    for (it->SeekToFirst(); it->Valid() && !IsFull(); it->Next(), ++step_count_) {
      Change change;
      if (!change.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()))) {
        return Corruption("a recorded change is malformed");
      }
      if (change.change_case() == Change::kPointKey) {
        VECTRON_RETURN_IF_ERROR(ReadPointChange(change));
      } else if (const std::string& name = change.has_set_ids()
                                               ? change.set_ids().change_id_set().name()
                                               : change.id_set();
                 TenantRange(TenantOfName(name)).Overlaps(range_)) {
        // A change to an id set needs a batch of its own.
        if (step_count_ > 0) break;
        return change.has_set_ids() ? ReadIdSetChange(change) : ReadIdSet(change.id_set());
      }
      cursor_.set_change(cursor_.change() + 1);
    }
    return it->status();
  }

  Status ReadPointChange(const Change& change) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(change.point_key()));
    if (!IsInRange(id)) return OkStatus();
    VECTRON_ASSIGN_OR_RETURN(const auto records,
                             store_.ReadRecords({&change.point_key(), 1}, snapshot_));
    if (records[0].has_value()) return AddPoint(std::move(id), *records[0], change.index());
    bytes_ += change.point_key().size();
    delete_.ids.push_back(std::move(id));
    return OkStatus();
  }

  Status ReadIdSetChange(const Change& change) {
    VECTRON_ASSIGN_OR_RETURN(WriteOp op, FromProto<WriteOp>(change.set_ids()));
    std::erase_if(std::get<ChangeIdSet>(op).ids, [&](const PointId& id) { return !IsInRange(id); });
    ToProto(op, batch_.add_writes());
    cursor_.set_change(cursor_.change() + 1);
    return OkStatus();
  }

  // Sends one page of the set as it is now. The first page replaces what the target has.
  Status ReadIdSet(const std::string& name) {
    const IdSetReader reader(&store_.database(), snapshot_);
    VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> set, reader.Find(name));
    ChangeIdSet page{name, ChangeIdSet::Kind::kReplace};
    std::optional<PointId> from;
    if (!cursor_.key().empty()) {
      page.kind = ChangeIdSet::Kind::kAdd;
      VECTRON_ASSIGN_OR_RETURN(from, PointId::FromKey(cursor_.key()));
      cursor_.clear_key();
    }
    if (set.has_value()) {
      VECTRON_RETURN_IF_ERROR(reader.ForEachId(*set, from, [&](PointId id) -> StatusOr<bool> {
        if (IsFull()) {
          cursor_.set_key(id.Key());
          return false;
        }
        ++step_count_;
        bytes_ += id.key_bytes();
        if (IsInRange(id)) page.ids.push_back(std::move(id));
        return true;
      }));
    } else {
      page.kind = ChangeIdSet::Kind::kDelete;
    }
    ToProto(std::move(page), batch_.add_writes());
    if (cursor_.key().empty()) cursor_.set_change(cursor_.change() + 1);
    return OkStatus();
  }

  // The sessions of a sealed shard no longer change, so they need no snapshot.
  Status ReadSessions() {
    VECTRON_ASSIGN_OR_RETURN(const consensus::SessionTable table, store_.ReadSessions());
    const auto sessions = table.Export();
    auto it = sessions.lower_bound(cursor_.session());
    for (; it != sessions.end() && !IsFull(); ++it, ++step_count_) {
      FeedBatch::Session* session = batch_.add_sessions();
      session->set_id(it->first);
      session->set_floor(it->second.floor);
      for (const auto& [sequence, result] : it->second.results) {
        // Only an error can be too large to keep, and then nothing was applied.
        if (!result.ok()) continue;
        VECTRON_ASSIGN_OR_RETURN(const WriteOutcome outcome, WriteOutcome::Decode(*result));
        const WriteOutcome within = outcome.Within(range_);
        if (!within.empty()) (*session->mutable_outcomes())[sequence] = within.message();
      }
      bytes_ += session->ByteSizeLong();
    }
    it == sessions.end() ? cursor_.set_phase(FeedCursor::ENDED) : cursor_.set_session(it->first);
    return OkStatus();
  }

  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const HashRange range_;
  FeedBatch& batch_;
  FeedCursor cursor_;
  UpsertPoints upsert_;
  DeletePoints delete_;
  size_t bytes_ = 0;
  size_t step_count_ = 0;
};

}  // namespace

Status ReadFeedBatch(const Shard& shard, const HashRange& range, FeedBatch* batch) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  const ReadViewPtr view = state->view();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable(*view));
  return state->RecordIfCorrupt(BatchReader(*view->store, *view->snapshot, range, batch).Run());
}

}  // namespace vectron::shard
