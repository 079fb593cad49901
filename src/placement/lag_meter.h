#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"
#include "placement/cluster_view.h"

namespace vectron::placement {

// Measures replica lag in time: how long a live replica has been missing an entry that its leader
// had applied. Entry counts would be misleading, because heartbeats are up to a second apart and a
// loaded shard applies thousands of entries in that time. Not thread-safe.
class LagMeter {
 public:
  // Compares the latest reports. Call about once per second. A replica's measurement restarts once
  // it has applied the index that its leader had when the measurement began.
  void Update(const ClusterView& view, TimePoint now);

  // Zero if the replica is caught up or unknown.
  Duration LagOf(GroupId group, ReplicaId replica, TimePoint now) const;
  // The largest lag of any replica.
  Duration MaxLag(TimePoint now) const;

 private:
  // The log index that a lagging replica must apply to end the current measurement.
  struct Target {
    LogIndex applied;  // the leader's applied index at `since`
    TimePoint since;
  };

  // Contains only replicas that were behind their target in their last report.
  std::map<std::pair<GroupId, ReplicaId>, Target> targets_;
};

}  // namespace vectron::placement
