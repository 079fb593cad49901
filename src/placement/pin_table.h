#pragma once

#include <chrono>
#include <map>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// When an operator moves a shard's replica or leader, the shard is pinned: it is temporarily exempt
// from rebalancing, which could undo the move. Holds at most one pin per shard. Not thread-safe.
class PinTable {
 public:
  // How long a shard is exempt from rebalancing after an operator has moved it.
  static constexpr std::chrono::hours kPinDuration{1};

  // Pins `pin.shard` for kPinDuration, replacing any earlier pin. `pin.leader` is the desired
  // leader until `leader_until`; after that, any replica may be the leader.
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
