#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"
#include "placement/cluster_view.h"

namespace vectron::placement {

// Measures replica lag as a duration: how long a live replica has been missing a log entry that its
// leader has applied. The applied indexes come from the heartbeats that nodes send to the placement
// driver. The difference between two such indexes would be a misleading measure of lag, because the
// leader's and the follower's heartbeats can be a second apart, and a busy shard applies thousands
// of entries in that time. Not thread-safe.
class LagMeter {
 public:
  // Call about once per second. If a replica is behind its leader, the leader's applied index
  // becomes the replica's target. The lag is the time since the target was set. Once the replica
  // reaches the target, its lag returns to zero, and it gets a new target if it is still behind.
  void Update(const ClusterView& view, TimePoint now);

  // Zero if the replica is caught up or unknown.
  Duration LagOf(GroupId group, ReplicaId replica, TimePoint now) const;
  // The largest lag of any replica.
  Duration MaxLag(TimePoint now) const;

 private:
  // The log index that a lagging replica must reach.
  struct Target {
    LogIndex applied;  // the leader's applied index at `since`
    TimePoint since;
  };

  // Contains only replicas that have not reached their target yet.
  std::map<std::pair<GroupId, ReplicaId>, Target> targets_;
};

}  // namespace vectron::placement
