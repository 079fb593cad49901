#pragma once

#include <cstdint>

#include "base/clock.h"
#include "shard/store/garbage_stats.h"

namespace vectron::worker {

// Decides when a replica is due for compaction, which removes garbage (deleted and overwritten
// data). A compaction may rewrite the whole replica, so it runs only if it would free a good part
// of it, if the node's memory is full, or to meet the operator's deadline. Not thread-safe.
class CompactionSchedule {
 public:
  struct ReplicaStats {
    shard::GarbageStats garbage;
    uint64_t vector_count = 0;  // Live vectors only.
    uint64_t store_bytes = 0;   // Files and memtables, including garbage.
    bool is_memory_full = false;
  };

  // Returns true if the replica should be compacted now. A compaction is due no later than
  // `delay_max` after garbage was first seen. Call every few seconds. After each compaction,
  // replace this object with a new one.
  bool IsDue(const ReplicaStats& replica, TimePoint now, Duration delay_max);

 private:
  shard::GarbageStats garbage_;
  TimePoint first_seen_;  // When garbage first appeared.
  TimePoint last_grown_;  // When the amount of garbage last changed.
};

}  // namespace vectron::worker
