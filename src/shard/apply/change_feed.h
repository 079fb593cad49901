// Feeds, as the shards at both ends store them. model/resharding.h, model/change_feed.h and
// model/standby.h describe the protocols, and vectron/internal/shard.proto the messages.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/session_table.h"
#include "model/data_ops.h"
#include "shard/store/store.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// Adds a shard's changes to a write batch, and counts them in the state that is written with it.
// All replicas record the same changes under the same numbers, so any of them can continue a feed.
// Does nothing while the shard has neither a handover nor a change log.
class ChangeRecorder {
 public:
  ChangeRecorder(internal::ReshardingState* state, storage::WriteBatch* batch)
      : state_(*state), batch_(*batch) {}

  // Applies the handover in the log entry at `index`, unless it is older than the current one. A
  // handover to other targets starts the changes afresh, unless they are in a change log. `batch`
  // must have no change to an id set.
  Status SetHandover(const internal::Handover& handover, LogIndex index, const Store& store);

  // Starts the change log after the entry at `index`, or notes that it has a reader.
  void Retain(const internal::ChangeRetention& retention, LogIndex index);
  // Call before the writes of an entry. Starts a new generation of the log if one is due.
  // `time_s` is the entry's Unix time, or 0.
  void TrimIfDue(uint32_t time_s, uint64_t point_count);

  bool has_log() const { return state_.has_log(); }
  // Makes the following changes inherited ones: a source has made them at `index`, to `range`.
  // Until then, a filling shard records nothing. An index of 0 returns to that.
  void Inherit(LogIndex index, const HashRange& range) { inherited_ = {index, range}; }

  // `check` is a hash of the point's new record, or absent if it was deleted.
  void RecordPoint(LogIndex index, std::string_view key, std::optional<uint64_t> check);
  // Like RecordPoint, for an atomic batch. A point that was not deleted needs an `image`.
  void RecordAtomic(LogIndex index, std::string_view key, std::optional<uint64_t> check,
                    internal::Change::Image image, const std::optional<HashRange>& span);
  void RecordIdSet(LogIndex index, const ChangeIdSet& change);

  // Stores `change` again without its image, unless the log no longer has that `number`. Unlike the
  // other methods, it is not called for a log entry, and affects only this replica.
  void EraseImage(uint64_t number, internal::Change change);

 private:
  struct Inherited {
    LogIndex index;
    HashRange range;
  };

  bool is_recording() const;
  void Record(LogIndex index, internal::Change change, std::optional<uint64_t> check);

  Inherited inherited_;
  internal::ReshardingState& state_;
  storage::WriteBatch& batch_;
};

// Returns whether `change`, of a change log, has left its point with this stored `record`.
bool IsChangeTo(const internal::Change& change, std::string_view record);

// The part of a target's response that follows from its state.
StatusOr<internal::FeedProgress> FeedProgressOf(const internal::ReshardingState& state,
                                                uint64_t source);

// Returns whether `batch` starts at the target's cursor.
bool IsNextBatch(const internal::ReshardingState& state, const internal::FeedBatch& batch);

// Returns whether a standby's shard can apply `batch`, which starts at its positions.
bool IsNextMirroredBatch(const StoreState& state, const internal::FeedBatch& batch);

// Sets whether the shard is a mirror's. A new mirror must not continue from earlier positions.
void SetReadOnly(bool is_read_only, internal::ReshardingState* state);

// Prepares a target for the writes of its next batch: takes over what the source says about its
// change log and its positions.
void BeginBatch(const internal::FeedBatch& batch, internal::ReshardingState* state);

// Completes a batch whose writes have been staged: moves the cursor, and merges the sessions into
// `sessions`, which adds to `changes`.
Status FinishBatch(const internal::FeedBatch& batch, LogIndex index,
                   internal::ReshardingState* state, consensus::SessionTable* sessions,
                   std::vector<consensus::SessionChange>* changes);

}  // namespace vectron::shard
