#pragma once

#include <cstdint>

#include "common/clock.h"
#include "shard/garbage.h"

namespace vectron::worker {

// Decides when one replica is due for a compaction. A compaction rewrites the whole replica, so it
// comes soon where it frees much, and otherwise after a delay that grows with the replica's size.
// No garbage stays forever. Not thread-safe.
class CompactionSchedule {
 public:
  struct Observed {
    shard::Garbage garbage;
    uint64_t vector_count = 0;  // live
    uint64_t store_bytes = 0;   // files and memtables, with garbage
    bool is_memory_full = false;
  };

  // To be called every few seconds. Start a new schedule after each compaction.
  bool IsDue(const Observed& replica, TimePoint now);

 private:
  shard::Garbage garbage_;
  TimePoint first_seen_;
  TimePoint last_grown_;
};

}  // namespace vectron::worker
