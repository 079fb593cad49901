#include "worker/compaction_schedule.h"

#include <algorithm>
#include <utility>

namespace vectron::worker {
namespace {

// Compaction removes a replica's garbage: deleted or overwritten vectors and records. It pays
// in either of two cases:
// - The node's memory is full.
// - The replica's on-disk store has at least kStoreBytesMin bytes, and GarbageFraction is at
//   least kGarbageFractionMin.
constexpr uint64_t kStoreBytesMin = 4 << 20;
constexpr double kGarbageFractionMin = 0.2;
// A compaction starts once the amount of garbage has been stable for this long, so that a
// series of deletes can finish first.
constexpr std::chrono::seconds kGarbageStableTime{10};
constexpr std::chrono::seconds kGarbageStableTimeWhenMemoryFull{1};
// It starts at the latest this long after garbage first appears.
constexpr std::chrono::seconds kDelayMax{60};

// Returns the fraction of the vectors that are garbage, or the fraction of the store's bytes that
// are garbage, whichever is larger.
double GarbageFraction(const CompactionSchedule::ReplicaStats& replica) {
  const auto fraction = [](uint64_t part, uint64_t total) {
    return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(total, 1));
  };
  const shard::GarbageStats& garbage = replica.garbage;
  return std::max(fraction(garbage.vector_count, garbage.vector_count + replica.vector_count),
                  fraction(garbage.record_bytes, replica.store_bytes));
}

}  // namespace

bool CompactionSchedule::IsDue(const ReplicaStats& replica, TimePoint now, Duration delay_max) {
  if (garbage_.empty()) first_seen_ = now;
  if (std::exchange(garbage_, replica.garbage) != replica.garbage) last_grown_ = now;
  if (garbage_.empty()) return false;
  const Duration waited = now - first_seen_;
  if (waited >= delay_max) return true;
  const bool has_high_garbage_ratio =
      replica.store_bytes >= kStoreBytesMin && GarbageFraction(replica) >= kGarbageFractionMin;
  if (!replica.is_memory_full && !has_high_garbage_ratio) return false;
  const Duration stable_time =
      replica.is_memory_full ? kGarbageStableTimeWhenMemoryFull : kGarbageStableTime;
  return now - last_grown_ >= stable_time || waited >= kDelayMax;
}

}  // namespace vectron::worker
