#pragma once

#include <cstdint>

#include "base/clock.h"
#include "shard/garbage_stats.h"

namespace vectron::worker {

// Decides when a replica is due for compaction. A compaction may rewrite the whole replica, so it
// runs promptly only if it frees a lot of space, and otherwise after a delay that grows with the
// replica's size, up to a limit. Not thread-safe.
class CompactionSchedule {
 public:
  struct ReplicaStats {
    shard::GarbageStats garbage;
    uint64_t vector_count = 0;  // Live vectors only.
    uint64_t store_bytes = 0;   // Files and memtables, including garbage.
    bool is_memory_full = false;
  };

  // Returns true if the replica should be compacted now. A compaction is due no later than
  // `delay_max` after garbage was first seen. Call every few seconds. Use a new schedule after each
  // compaction.
  bool IsDue(const ReplicaStats& replica, TimePoint now, Duration delay_max);

 private:
  shard::GarbageStats garbage_;
  TimePoint first_seen_;
  TimePoint last_grown_;
};

}  // namespace vectron::worker
