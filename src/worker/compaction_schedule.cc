#include "worker/compaction_schedule.h"

#include <algorithm>
#include <utility>

namespace vectron::worker {
namespace {

// A series of deletes is left to finish, but not for longer than kDelay.
constexpr std::chrono::seconds kQuietTime{10};
constexpr std::chrono::seconds kQuietTimeWhenFull{1};
constexpr std::chrono::seconds kDelay{60};
// Bounds the average write rate that a trickle of deletes causes.
constexpr uint64_t kRewrittenBytesPerSecond = 1 << 20;
// Smaller stores have too little to free to hurry.
constexpr uint64_t kSmallStoreBytes = 4 << 20;

// Whether a fifth of the vectors, or of the store, is garbage.
bool FreesMuch(const CompactionSchedule::Observed& replica) {
  return replica.store_bytes >= kSmallStoreBytes &&
         (replica.garbage.vector_count * 4 > replica.vector_count ||
          replica.garbage.record_bytes * 5 > replica.store_bytes);
}

}  // namespace

bool CompactionSchedule::IsDue(const Observed& replica, TimePoint now) {
  if (garbage_.empty()) first_seen_ = now;
  if (std::exchange(garbage_, replica.garbage) != replica.garbage) last_grown_ = now;
  if (garbage_.empty()) return false;
  if (replica.is_memory_full || FreesMuch(replica)) {
    const Duration quiet = replica.is_memory_full ? kQuietTimeWhenFull : kQuietTime;
    return now - last_grown_ >= quiet || now - first_seen_ >= kDelay;
  }
  const std::chrono::seconds paced(replica.store_bytes / kRewrittenBytesPerSecond);
  return now - first_seen_ >= std::max(kDelay, paced);
}

}  // namespace vectron::worker
