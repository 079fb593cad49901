#include "shard/index/batch_wait_policy.h"

#include <algorithm>

namespace vectron::shard {

bool BatchWaitPolicy::ShouldWait(uint64_t point_count, uint64_t unindexed_count, TimePoint now) {
  MutexLock lock(mutex_);
  if (point_count > point_count_) {
    const auto added = static_cast<int64_t>(point_count - point_count_);
    wait_until_ =
        std::min<TimePoint>(std::max(wait_until_, now) + added * kWaitPerPoint, now + kWaitMax);
  }
  point_count_ = point_count;
  return now < wait_until_ && unindexed_count > 0 && unindexed_count < kBatchSize;
}

}  // namespace vectron::shard
