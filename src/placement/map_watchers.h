#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/responder.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"

namespace vectron::placement {

// Holds the pending WatchMap calls (long polls for a newer cluster map). Thread-safe; callbacks run
// with no locks held.
class MapWatchers : public std::enable_shared_from_this<MapWatchers> {
 public:
  // `timers` must outlive the watchers.
  MapWatchers(TimerQueue* timers, size_t count_max) : timers_(timers), count_max_(count_max) {}

  // Completes the watchers that have an older version. Ignores a map that is not newer than the
  // last one.
  void Publish(const cluster::ClusterMapPtr& map);

  // Responds as soon as there is a map newer than `known_version`, or with the current map at
  // `deadline`. Fails with OVERLOADED if there are too many watchers, and with UNAVAILABLE if
  // `deadline` passes before the first Publish.
  void Watch(uint64_t known_version, Deadline deadline, Callback<cluster::ClusterMapPtr> done);

  // A non-OK status means that this member no longer receives updates. Pending watchers, and new
  // ones that already have the latest map, fail with it so that they can try another member.
  void SetError(const Status& error);

  // Fails all pending and future watchers with SHUTTING_DOWN.
  void Close();

  size_t count() const;

 private:
  struct Waiter {
    uint64_t known_version = 0;
    Responder<cluster::ClusterMapPtr> respond;
    TimerQueue::TimerId timer = 0;
  };

  void Expire(uint64_t id);

  TimerQueue* const timers_;
  const size_t count_max_;
  mutable Mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  cluster::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);  // null until the first Publish
  Status error_ ABSL_GUARDED_BY(mutex_);
  uint64_t next_id_ ABSL_GUARDED_BY(mutex_) = 1;
  std::map<uint64_t, Waiter> waiters_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::placement
