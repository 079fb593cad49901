#include "shard/maintenance/feed_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "model/change_feed.h"
#include "model/write_codec.h"
#include "shard/apply/change_feed.h"
#include "shard/apply/write_outcome.h"
#include "shard/maintenance/batch_builder.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {
namespace {

using internal::Change;
using internal::FeedBatch;
using internal::FeedCursor;

// Fills one batch from a snapshot of a source.
class BatchReader {
 public:
  BatchReader(const Store& store, const storage::Snapshot& snapshot, const HashRange& range,
              FeedBatch* batch)
      : store_(store),
        snapshot_(&snapshot),
        range_(range),
        batch_(*batch),
        builder_(&store, &snapshot, {range}, batch),
        cursor_(batch->from()) {}

  Status Run() {
    VECTRON_ASSIGN_OR_RETURN(const StoreState stored, store_.ReadState(snapshot_));
    const internal::ReshardingState& state = stored.resharding;
    if (cursor_.feed_start() == 0) cursor_.set_feed_start(state.feed_start());
    if (state.feed_start() == 0 || cursor_.feed_start() != state.feed_start()) {
      return MakeError(Reason::kStaleEpoch, "the source has lost the changes of this feed");
    }
    batch_.set_is_sealed(state.handover().is_sealed());
    DescribeSource(state);
    if (cursor_.phase() == FeedCursor::POINTS) {
      VECTRON_RETURN_IF_ERROR(ReadPoints(state));
    } else if (cursor_.phase() == FeedCursor::CHANGES) {
      VECTRON_RETURN_IF_ERROR(ReadChanges());
      if (state.handover().is_sealed() && cursor_.change() >= state.change_count()) {
        cursor_.set_phase(FeedCursor::SESSIONS);
      }
    }
    if (cursor_.phase() == FeedCursor::SESSIONS) VECTRON_RETURN_IF_ERROR(ReadSessions());

    builder_.Finish();
    if (cursor_.SerializeAsString() != batch_.from().SerializeAsString())
      *batch_.mutable_to() = cursor_;
    return OkStatus();
  }

 private:
  // Adds what the target takes over besides the data. See BeginBatch.
  void DescribeSource(const internal::ReshardingState& state) {
    if (state.handover().is_sealed()) {
      batch_.set_is_read_only(state.is_read_only());
      *batch_.mutable_to_positions() = PositionsWithin(state.positions(), range_);
    }
    if (!state.has_log()) return;
    internal::ChangeLog& log = *batch_.mutable_log();
    log.set_id(state.log().id());
    log.set_divided_index(state.log().divided_index());
    log.set_retention_bytes(state.log().retention_bytes());
    const auto add = [&](uint64_t id, const HashRange& range, uint64_t index) {
      if (!range.Overlaps(range_)) return;
      internal::ChangeLog::Ancestor* const ancestor = log.add_ancestors();
      ancestor->set_id(id);
      ToProto(range.Intersection(range_), ancestor->mutable_range());
      ancestor->set_index(std::max(index, state.log().erased_index()));
    };
    for (const internal::ChangeLog::Ancestor& ancestor : state.log().ancestors())
      add(ancestor.id(), DecodeRange(ancestor.range()), ancestor.index());
    add(state.log().id(), range_, state.log().start_index());
  }

  Status ReadPoints(const internal::ReshardingState& state) {
    for (const VectorConfig& vector : store_.descriptor()->vectors) {
      if (!IsOrphaned(vector)) continue;
      return InvalidArgument(
          fmt::format("the shard has vectors of the field \"{}\", which the collection lost in an "
                      "unsafe recovery: create that field again",
                      vector.name));
    }
    // The changes will send the points that were written later. If the source had a change log
    // before the handover, they start with all of that log, which the target inherits.
    uint64_t version_max = state.feed_start();
    if (state.has_log() && state.log().start_index() < version_max) {
      version_max = state.log().start_index();
      cursor_.set_change(state.log().first_change());
    }
    VECTRON_RETURN_IF_ERROR(builder_.AddPoints(range_, version_max, cursor_.mutable_key()));
    cursor_.set_scanned_count(cursor_.scanned_count() + builder_.step_count());
    if (cursor_.key().empty()) cursor_.set_phase(FeedCursor::CHANGES);
    return OkStatus();
  }

  Status ReadChanges() {
    uint64_t previous_index = 0;
    const auto read = [&](uint64_t number, const Change& change) -> StatusOr<bool> {
      // The target's readers rely on the changes of an atomic batch being adjacent in its log.
      const bool continues_batch = change.is_atomic() && change.index() == previous_index;
      if (builder_.IsFull() && !continues_batch) return false;
      previous_index = change.index();
      const HashRange scope = change.has_range() ? DecodeRange(change.range()) : range_;
      if (change.has_point_key()) {
        VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(change.point_key()));
        VECTRON_RETURN_IF_ERROR(builder_.AddPointChange(change, std::move(id)));
      } else if (scope.Overlaps(range_) &&
                 builder_.SendsIdSet(IdSetOf(change), scope.Intersection(range_))) {
        // A change to an id set needs a batch of its own.
        if (builder_.step_count() > 0) return false;
        if (change.has_range()) ToProto(scope.Intersection(range_), batch_.mutable_id_set_range());
        VECTRON_RETURN_IF_ERROR(
            builder_.AddIdSetChange(change, scope.Intersection(range_), cursor_.mutable_key()));
        if (cursor_.key().empty()) cursor_.set_change(number + 1);
        return false;
      }
      builder_.CountStep();
      cursor_.set_change(number + 1);
      return true;
    };
    return ForEachChange(store_, snapshot_, cursor_.change(), read);
  }

  // The sessions of a sealed shard no longer change, so they need no snapshot.
  Status ReadSessions() {
    VECTRON_ASSIGN_OR_RETURN(const consensus::SessionTable table, store_.ReadSessions());
    const auto sessions = table.Export();
    auto it = sessions.lower_bound(cursor_.session());
    for (; it != sessions.end() && !builder_.IsFull(); ++it) {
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
      builder_.CountStep(session->ByteSizeLong());
    }
    it == sessions.end() ? cursor_.set_phase(FeedCursor::ENDED) : cursor_.set_session(it->first);
    return OkStatus();
  }

  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const HashRange range_;
  FeedBatch& batch_;
  BatchBuilder builder_;
  FeedCursor cursor_;
};

}  // namespace

Status ReadFeedBatch(const Shard& shard, const HashRange& range, FeedBatch* batch) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  const ReadViewPtr view = state->view();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable(*view));
  return state->RecordIfCorrupt(BatchReader(*view->store, *view->snapshot, range, batch).Run());
}

}  // namespace vectron::shard
