#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"

namespace vectron::worker {

// The time by which points expire. It comes from the clocks of all nodes, through the placement
// driver's heartbeat responses, and advances with the monotonic clock between them.
//
// If the reported time jumps, as when the only node's clock is set, the bounds cover both the old
// and the new time for kJumpDistrust. That leaves time to correct a mistake. Thread-safe.
class ClusterTime {
 public:
  static constexpr std::chrono::seconds kJumpMin{60};
  static constexpr std::chrono::hours kJumpDistrust{1};

  explicit ClusterTime(const Clock* clock) : clock_(*clock) {}

  // `bounds` is the response to a heartbeat that was sent at `sent_at`.
  void Update(const cluster::TimeBounds& bounds, TimePoint sent_at);

  // In seconds since the Unix epoch. A time that has certainly passed, or nullopt if none is known.
  std::optional<int64_t> EarliestSeconds() const;
  // A time that has not passed yet. Until the first Update, this trusts the node's own clock.
  uint32_t LatestSeconds() const;

 private:
  const Clock& clock_;
  mutable Mutex mutex_;
  // Both are relative to the monotonic clock.
  std::optional<cluster::TimeBounds> trusted_ ABSL_GUARDED_BY(mutex_);
  cluster::TimeBounds reported_ ABSL_GUARDED_BY(mutex_);
  std::optional<TimePoint> jumped_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
