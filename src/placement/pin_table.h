#pragma once

#include <chrono>
#include <map>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// The shards that operators have placed recently, with at most one pin per shard. Not thread-safe.
class PinTable {
 public:
  // How long a shard is exempt from rebalancing after an operator has moved it.
  static constexpr std::chrono::hours kPinTime{1};

  // Replaces the shard's pin. From `leader_until` on, any replica may lead.
  void Add(const Pin& pin, TimePoint leader_until, TimePoint now);
  // Removes the expired pins and returns the others, ordered by shard.
  std::vector<Pin> Active(TimePoint now);

 private:
  struct Entry {
    NodeId leader;
    TimePoint leader_until;
    TimePoint until;
  };

  std::map<ShardId, Entry> entries_;
};

}  // namespace vectron::placement
