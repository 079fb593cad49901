#pragma once

#include <cstdint>
#include <map>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/responder.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"

namespace vectron::placement {

// Holds the pending WatchMap calls (long polls for a newer cluster map). Thread-safe; callbacks run
// with no locks held.
class MapWatchers {
 public:
  // `timers` must outlive this object, and be stopped before it is destroyed. `count_max` limits
  // the number of pending calls.
  MapWatchers(TimerQueue* timers, size_t count_max) : timers_(timers), count_max_(count_max) {}

  // Sends `map` to the watchers whose `known_version` is older. Does nothing if `map` is not newer
  // than the last published map.
  void Publish(const cluster::ClusterMapPtr& map);

  // Responds as soon as there is a map newer than `known_version`, or with the current map at
  // `deadline`. Fails with OVERLOADED if there are too many watchers, and with UNAVAILABLE if
  // `deadline` passes before the first Publish.
  void Watch(uint64_t known_version, Deadline deadline, Callback<cluster::ClusterMapPtr> done);

  // Sets the error that explains why this member of the placement driver's Raft group no longer
  // receives map updates. An OK status clears the error. While it is set, every watcher that would
  // have to wait for a newer map fails with the error, so that its client can try another member.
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
