#include "worker/compaction_schedule.h"

#include <algorithm>
#include <utility>

namespace vectron::worker {
namespace {

// Wait for a series of deletes to finish, but for at most kDelay.
constexpr std::chrono::seconds kQuietTime{10};
constexpr std::chrono::seconds kQuietTimeWhenFull{1};
constexpr std::chrono::seconds kDelay{60};
// Bounds the average write rate that a trickle of deletes causes, until the maximum delay applies.
constexpr uint64_t kRewrittenBytesPerSecond = 1 << 20;
// Smaller stores free too little space to be urgent.
constexpr uint64_t kSmallStoreBytes = 4 << 20;

constexpr double kLargeFraction = 0.2;

// Returns the garbage fraction of the vectors or of the store, whichever is larger.
double GarbageFraction(const CompactionSchedule::ReplicaStats& replica) {
  const auto fraction = [](uint64_t part, uint64_t total) {
    return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(total, 1));
  };
  const shard::Garbage& garbage = replica.garbage;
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
      replica.store_bytes >= kSmallStoreBytes && GarbageFraction(replica) >= kLargeFraction;
  if (replica.is_memory_full || has_high_garbage_ratio) {
    const Duration quiet_time = replica.is_memory_full ? kQuietTimeWhenFull : kQuietTime;
    return now - last_grown_ >= quiet_time || waited >= kDelay;
  }
  const std::chrono::seconds rewrite_time(replica.store_bytes / kRewrittenBytesPerSecond);
  return waited >= kDelay && waited >= rewrite_time;
}

}  // namespace vectron::worker
