#pragma once

#include <map>
#include <optional>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "consensus/membership_history.h"
#include "consensus/raw_node.h"
#include "consensus/snapshot_directories.h"

namespace vectron::consensus {

// The snapshots that a leader makes for lagging followers (Raft thesis chapter 5). A snapshot is
// saved, then made available for the Raft core to send, sent to any number of
// followers, and finally discarded. The caller runs the save and the transfers in the background
// and reports their results.
//
// Invariants:
// - At most one snapshot is being saved, and at most one is available.
// - A snapshot becomes available only after the core's applied index has reached its index.
// - Log entries after a snapshot's index are kept while that snapshot is being saved, is available
//   or is being sent (see LimitTruncation).
//
// The core repeats its requests after every heartbeat, so failed saves and transfers back off.
//
// Not thread-safe. The constructor's arguments must outlive it.
class OutgoingSnapshots {
 public:
  OutgoingSnapshots(GroupId group, RawNode* node, const MembershipHistory* history,
                    const Clock* clock)
      : group_(group), node_(node), history_(history), clock_(clock) {}

  // False from BeginSave until the snapshot is made available or discarded, and while backing off.
  bool CanBeginSave() const { return !saved_.has_value() && clock_->Now() >= save_backoff_.end; }
  // `applied` is the state machine's applied index before the save starts.
  void BeginSave(SnapshotDirectories::DirectoryPtr directory, LogIndex applied);
  void OnSaved(const StatusOr<LogIndex>& index);
  // Makes the saved snapshot available to the core if possible. Returns the core's error, if any.
  Status MakeAvailableIfReady();

  bool IsSendingTo(ReplicaId to) const { return sending_.contains(to); }
  // Records a transfer and returns the snapshot's directory, which the caller must hold until the
  // transfer ends. Returns null if no snapshot at `index` is available, or while backing off.
  SnapshotDirectories::DirectoryPtr BeginSend(ReplicaId to, LogIndex index);
  // Reports the result of a transfer to the core. Returns the core's error, if any.
  Status OnSent(ReplicaId to, const Status& status, TimePoint now);

  // Returns true if a snapshot is available and no transfer is running.
  bool HasIdleSnapshot() const { return available_.has_value() && sending_.empty(); }
  // Discards the available snapshot after an idle timeout. The timeout is shorter if the log is
  // large, because the snapshot blocks log truncation. Requires HasIdleSnapshot().
  void DiscardIfIdle(bool is_log_large, TimePoint now);
  // Releases the saved and available snapshots because the group is stopping.
  void Clear();

  // Returns the index up to which the log may be truncated: `truncate_index` or the index of the
  // oldest snapshot in use, whichever is lower.
  LogIndex LimitTruncation(LogIndex truncate_index) const;

 private:
  // A snapshot being saved for a follower.
  struct SavedSnapshot {
    SnapshotDirectories::DirectoryPtr directory;
    LogIndex index;  // A lower bound until the save completes.
    bool is_complete = false;
  };
  struct AvailableSnapshot {
    SnapshotDirectories::DirectoryPtr directory;
    LogIndex index;
    TimePoint last_used;
  };

  struct Backoff {
    Duration next_delay{};
    TimePoint end = TimePoint::min();

    void OnFailure(TimePoint now);
  };

  void DiscardAvailable();

  const GroupId group_;
  RawNode* const node_;
  const MembershipHistory* const history_;
  const Clock* const clock_;

  std::optional<SavedSnapshot> saved_;
  std::optional<AvailableSnapshot> available_;
  std::map<ReplicaId, LogIndex> sending_;  // Snapshot index of each running transfer.
  Backoff save_backoff_;
  std::map<ReplicaId, Backoff> send_backoffs_;  // For followers whose last transfer failed.
};

}  // namespace vectron::consensus
