#include "placement/map_watchers.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

namespace vectron::placement {

void MapWatchers::Publish(const cluster::ClusterMapPtr& map) {
  std::vector<Waiter> notified;
  {
    MutexLock lock(mutex_);
    if (map_ != nullptr && map->version <= map_->version) return;
    map_ = map;
    for (auto waiter = waiters_.begin(); waiter != waiters_.end();) {
      if (map->version <= waiter->second.known_version) {
        ++waiter;
        continue;
      }
      notified.push_back(std::move(waiter->second));
      waiter = waiters_.erase(waiter);
    }
  }
  for (Waiter& waiter : notified) {
    timers_->Cancel(waiter.timer);
    waiter.respond(map);
  }
}

void MapWatchers::Watch(uint64_t known_version, Deadline deadline,
                        Callback<cluster::ClusterMapPtr> done) {
  StatusOr<cluster::ClusterMapPtr> result = cluster::ClusterMapPtr();
  {
    MutexLock lock(mutex_);
    if (closed_) {
      result = MakeError(Reason::kShuttingDown, "the placement driver is shutting down");
    } else if (map_ != nullptr && map_->version > known_version) {
      result = map_;
    } else if (!error_.ok()) {
      result = error_;
    } else if (waiters_.size() >= count_max_) {
      result = MakeError(Reason::kOverloaded,
                         fmt::format("too many cluster map watchers (the limit is {})", count_max_),
                         {{"retry_after_ms", "1000"}});
    } else {
      const uint64_t id = next_id_++;
      const auto timer = timers_->RunAt(deadline, [this, id] { Expire(id); });
      waiters_.emplace(id, Waiter{known_version, Responder(std::move(done)), timer});
      return;
    }
  }
  done(std::move(result));
}

void MapWatchers::Expire(uint64_t id) {
  std::vector<Waiter> expired;
  cluster::ClusterMapPtr map;
  {
    MutexLock lock(mutex_);
    const auto waiter = waiters_.find(id);
    if (waiter == waiters_.end()) return;
    expired.push_back(std::move(waiter->second));
    waiters_.erase(waiter);
    map = map_;
  }
  if (map != nullptr) {
    expired.front().respond(map);
  } else {
    expired.front().respond(
        MakeError(Reason::kUnavailable, "this placement member has not caught up yet"));
  }
}

void MapWatchers::SetError(const Status& error) {
  std::map<uint64_t, Waiter> failed;
  {
    MutexLock lock(mutex_);
    error_ = error;
    if (error.ok()) return;
    failed.swap(waiters_);
  }
  for (auto& [id, waiter] : failed) {
    timers_->Cancel(waiter.timer);
    waiter.respond(error);
  }
}

void MapWatchers::Close() {
  // Destroying a Waiter fails its call. `dropped` is declared before `lock` so that the waiters are
  // destroyed after the mutex is released.
  std::map<uint64_t, Waiter> dropped;
  MutexLock lock(mutex_);
  closed_ = true;
  dropped.swap(waiters_);
}

size_t MapWatchers::count() const {
  MutexLock lock(mutex_);
  return waiters_.size();
}

}  // namespace vectron::placement
