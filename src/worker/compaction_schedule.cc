#include "worker/compaction_schedule.h"

#include <algorithm>
#include <utility>

namespace vectron::worker {
namespace {

// An urgent compaction (defined below) starts once the garbage has not grown for kQuietTime, or for
// kQuietTimeWhenFull if memory is full, so that a series of deletes can finish first. It waits at
// most kBaseCompactionDelay. Other compactions wait at least kBaseCompactionDelay.
constexpr std::chrono::seconds kQuietTime{10};
constexpr std::chrono::seconds kQuietTimeWhenFull{1};
constexpr std::chrono::seconds kBaseCompactionDelay{60};
// A non-urgent compaction waits for the store's size divided by this rate, up to `delay_max`. This
// bounds the average disk write rate caused by occasional deletes.
constexpr uint64_t kRewrittenBytesPerSecond = 1 << 20;
// A compaction is urgent if memory is full, or if the store has at least kUrgentStoreBytesMin and a
// garbage fraction of at least kUrgentGarbageFraction.
constexpr uint64_t kUrgentStoreBytesMin = 4 << 20;

constexpr double kUrgentGarbageFraction = 0.2;

// Returns the garbage fraction of the vectors or of the store, whichever is larger.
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
    const Duration quiet_time = replica.is_memory_full ? kQuietTimeWhenFull : kQuietTime;
    return now - last_grown_ >= quiet_time || waited >= kBaseCompactionDelay;
  }
  const std::chrono::seconds rewrite_time(replica.store_bytes / kRewrittenBytesPerSecond);
  return waited >= kBaseCompactionDelay && waited >= rewrite_time;
}

}  // namespace vectron::worker
