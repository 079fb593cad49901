#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/uptime.h"
#include "cluster/placement_api.h"

namespace vectron::worker {

// This node's copy of the time by which points expire. The placement driver decides it (ADR 83) and
// sends it in heartbeat responses. Between them, it advances with the monotonic clock, so it stays
// right while the placement driver is down. A suspend leaves an unknown gap, like a reboot. Times
// are in seconds since the Unix epoch. Thread-safe.
class ClusterTime {
 public:
  // `saved` is the result of Record in the node's last run, advanced to the present.
  ClusterTime(const Clock* clock, cluster::TimeRecord saved,
              std::function<int64_t()> suspended_s = SuspendedSeconds);

  // `response` is to a heartbeat that was sent at `sent_at`.
  void Update(const cluster::HeartbeatResponse& response, TimePoint sent_at);
  cluster::TimeRecord Record() const;

  // Returns the latest time, of a write or in the rule's field, at which a point has certainly
  // expired. Returns nullopt until the placement driver has sent the time.
  std::optional<int64_t> CutoffSeconds(const model::Expiry& rule) const;
  // Returns the time for a write: one that has not passed yet, however wrong this node's clock is.
  uint32_t LatestSeconds() const;

 private:
  int64_t UptimeMs() const;
  // Returns whether the machine has been suspended since the last call.
  bool CheckForSuspend() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Clock& clock_;
  const std::function<int64_t()> suspended_s_;
  mutable Mutex mutex_;
  // The bounds and the record's trusted time are relative to the uptime.
  mutable std::optional<cluster::TimeBounds> bounds_ ABSL_GUARDED_BY(mutex_);
  mutable cluster::TimeRecord record_ ABSL_GUARDED_BY(mutex_);
  mutable int64_t known_suspended_s_ ABSL_GUARDED_BY(mutex_) = suspended_s_();
};

}  // namespace vectron::worker
