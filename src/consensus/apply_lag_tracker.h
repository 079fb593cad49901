#pragma once

#include "base/clock.h"
#include "base/ids.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"

namespace vectron::consensus {

// Detects that a replica is slow to apply committed entries, for example because it is replaying
// its log or waiting for a snapshot. Picks a target index and measures how long the replica takes
// to apply the log up to it.
//
// Invariants:
// - The target is replaced only after it has been applied. Once a replica has taken too long,
//   IsBehind therefore stays true until the replica reaches the target.
// - After startup, IsBehind is true until the replica has applied all entries up to the commit
//   index that it had persisted before the restart.
//
// Not thread-safe. `replica` must outlive it.
class ApplyLagTracker {
 public:
  // `committed` is the persisted commit index, as read at startup.
  ApplyLagTracker(const Replica* replica, Duration heartbeat, LogIndex committed)
      : replica_(replica), heartbeat_interval_(heartbeat), target_(committed) {}

  // Call on every tick. Once the target has been applied, picks a new one: the commit index or
  // `last_read_index` (the result of the latest Raft ReadIndex request), whichever is higher.
  void Update(const RawNode::Status& status, LogIndex last_read_index, TimePoint now);

  bool IsBehind() const { return is_overdue_ && replica_->applied() < target_; }
  bool IsLaggingFollower(const RawNode::Status& status) const {
    return IsBehind() && !status.is_leader() && status.leader != ReplicaId();
  }

 private:
  const Replica* const replica_;
  const Duration heartbeat_interval_;

  LogIndex target_;
  TimePoint target_set_at_;  // When the target was picked.
  bool is_overdue_ = true;
};

}  // namespace vectron::consensus
