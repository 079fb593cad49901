#include "worker/compaction_schedule.h"

#include <algorithm>
#include <utility>

namespace vectron::worker {
namespace {

// Compaction removes a replica's garbage: deleted or overwritten vectors and records. It is urgent
// in either of two cases:
// - The node's memory is full.
// - The replica's on-disk store has at least kUrgentStoreBytesMin bytes, and GarbageFraction is at
//   least kUrgentGarbageFraction.
constexpr uint64_t kUrgentStoreBytesMin = 4 << 20;
constexpr double kUrgentGarbageFraction = 0.2;
// An urgent compaction starts once the amount of garbage has been stable for this long, so that a
// series of deletes can finish first.
constexpr std::chrono::seconds kGarbageStableTime{10};
constexpr std::chrono::seconds kGarbageStableTimeWhenMemoryFull{1};
// The longest delay of an urgent compaction, and the shortest delay of a non-urgent one. Delays are
// measured from when garbage first appears, and are capped by the `delay_max` argument of IsDue.
constexpr std::chrono::seconds kBaseCompactionDelay{60};
// A non-urgent compaction is also delayed for as long as rewriting the whole store at this rate
// would take. This bounds the average disk write rate caused by occasional deletes.
constexpr uint64_t kRewrittenBytesPerSecond = 1 << 20;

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
  const bool has_high_garbage_ratio = replica.store_bytes >= kUrgentStoreBytesMin &&
                                      GarbageFraction(replica) >= kUrgentGarbageFraction;
  if (replica.is_memory_full || has_high_garbage_ratio) {
    const Duration stable_time =
        replica.is_memory_full ? kGarbageStableTimeWhenMemoryFull : kGarbageStableTime;
    return now - last_grown_ >= stable_time || waited >= kBaseCompactionDelay;
  }
  const std::chrono::seconds rewrite_time(replica.store_bytes / kRewrittenBytesPerSecond);
  return waited >= kBaseCompactionDelay && waited >= rewrite_time;
}

}  // namespace vectron::worker
