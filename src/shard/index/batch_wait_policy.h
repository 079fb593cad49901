#pragma once

#include <chrono>
#include <cstdint>

#include "base/clock.h"
#include "base/mutex.h"

namespace vectron::shard {

// Decides when indexing should pause to let unindexed vectors accumulate. The index inserts a large
// backlog several times more cheaply than single vectors (ADR 78), but index threads that keep up
// with a load never see one.
//
// Indexing pauses only while points are added faster than one per kWaitPerPoint, and only until
// there are kBatchSize unindexed vectors. It resumes at most kWaitMax after the last point was
// added. Overwrites do not pause it. Thread-safe.
class BatchWaitPolicy {
 public:
  static constexpr uint64_t kBatchSize = 16'384;
  static constexpr std::chrono::microseconds kWaitPerPoint{1000};
  static constexpr std::chrono::milliseconds kWaitMax{300};

  // Takes the shard's current numbers of points and of unindexed vectors.
  bool ShouldWait(uint64_t point_count, uint64_t unindexed_count, TimePoint now);

 private:
  Mutex mutex_;
  uint64_t point_count_ ABSL_GUARDED_BY(mutex_) = 0;  // As of the last call.
  TimePoint wait_until_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
