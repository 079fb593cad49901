#include "gateway/routing.h"

#include <algorithm>
#include <utility>

#include "base/logging.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;

// How long placement may hold a watch open when the map does not change.
constexpr Duration kWatchTime = std::chrono::seconds(30);
constexpr Duration kBackoffMin = milliseconds(20);
constexpr Duration kBackoffMax = milliseconds(250);

}  // namespace

CollectionView FindCollectionInMap(cluster::ClusterMapPtr map, std::string_view name) {
  CollectionView view{std::move(map)};
  if (view.map == nullptr) return view;
  const auto it = view.map->collections.find(name);
  if (it != view.map->collections.end()) {
    view.info = &it->second;
    return view;
  }
  for (const auto& [own_name, info] : view.map->collections) {
    if (!std::binary_search(info.aliases.begin(), info.aliases.end(), name)) continue;
    view.info = &info;
    break;
  }
  return view;
}

CollectionView FindSameCollection(cluster::ClusterMapPtr map,
                                  const cluster::CollectionInfo& collection) {
  CollectionView view = FindCollectionInMap(std::move(map), collection.config.name);
  return view && view->id == collection.id ? view : CollectionView();
}

RoutingTable::RoutingTable(const Options& options)
    : options_(options), watch_backoff_(kBackoffMin) {}

void RoutingTable::Start() { Watch(); }

void RoutingTable::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
  while (calls_ > 0) idle_.Wait(mutex_);
}

CachedMap RoutingTable::Cached() const {
  MutexLock lock(mutex_);
  return cached_;
}

void RoutingTable::Refresh(Deadline deadline, Callback<cluster::ClusterMapPtr> done) {
  if (!Enter()) {
    done(MakeError(Reason::kShuttingDown, "the gateway is shutting down"));
    return;
  }
  options_.placement->GetMap(deadline, [self = shared_from_this(), done = std::move(done)](
                                           StatusOr<cluster::ClusterMapPtr> map) mutable {
    if (!map.ok()) {
      done(std::move(map));
      return;
    }
    done(self->Install({*std::move(map)}));
  });
  Leave();
}

void RoutingTable::RefreshPast(uint64_t version, Deadline deadline,
                               Callback<cluster::ClusterMapPtr> done) {
  cluster::ClusterMapPtr map = Map();
  if (map != nullptr && map->version > version) {
    done(std::move(map));
    return;
  }
  Refresh(deadline, std::move(done));
}

void RoutingTable::Watch() {
  if (!Enter()) return;
  const cluster::ClusterMapPtr map = Map();
  options_.placement->WatchMap(map == nullptr ? 0 : map->version,
                               options_.clock->Now() + kWatchTime,
                               [weak = weak_from_this()](StatusOr<cluster::ClusterMapPtr> result) {
                                 if (auto self = weak.lock()) self->OnWatched(std::move(result));
                               });
  Leave();
}

void RoutingTable::OnWatched(StatusOr<cluster::ClusterMapPtr> result) {
  Duration delay = kBackoffMin;
  {
    MutexLock lock(mutex_);
    if (stopped_) return;
    if (result.ok()) {
      watch_backoff_ = kBackoffMin;
    } else {
      delay = watch_backoff_;
      watch_backoff_ = std::min(2 * watch_backoff_, kBackoffMax);
    }
  }
  if (!result.ok()) {
    VECTRON_LOG_DEBUG("watching the cluster map: {}", result.status().ToString());
    if (!Enter()) return;
    Install({options_.poll_peers ? options_.poll_peers() : nullptr, /*is_placement_down=*/true});
    Leave();
    WatchAfter(delay);
    return;
  }
  const cluster::ClusterMapPtr before = Map();
  const cluster::ClusterMapPtr now = Install({*std::move(result)});
  if (now != before) {
    Watch();
  } else {
    // The map is unchanged. Pause to avoid a busy loop if the watch returned early.
    WatchAfter(delay);
  }
}

void RoutingTable::WatchAfter(Duration delay) {
  // The owner may destroy the timer queue once this table is stopped.
  if (!Enter()) return;
  options_.timers->RunAfter(delay, [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->Watch();
  });
  Leave();
}

cluster::ClusterMapPtr RoutingTable::Install(CachedMap update) {
  MutexLock lock(mutex_);
  cached_.is_placement_down = update.is_placement_down;
  if (update.Supersedes(cached_)) cached_.map = std::move(update.map);
  return cached_.map;
}

bool RoutingTable::Enter() {
  MutexLock lock(mutex_);
  if (stopped_) return false;
  ++calls_;
  return true;
}

void RoutingTable::Leave() {
  MutexLock lock(mutex_);
  if (--calls_ == 0) idle_.NotifyAll();
}

}  // namespace vectron::gateway
