#include "gateway/routing.h"

#include <algorithm>
#include <utility>

#include "base/logging.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;

// How long the placement driver may hold a watch open when the map does not change.
constexpr Duration kWatchTimeout = std::chrono::seconds(30);
constexpr Duration kBackoffMin = milliseconds(20);
constexpr Duration kBackoffMax = milliseconds(250);
constexpr Duration kPeriodicRefreshTimeout = std::chrono::seconds(2);
constexpr Duration kRefreshRetryDelay = std::chrono::seconds(1);

}  // namespace

CollectionView FindCollectionInMap(cluster::ClusterMapPtr map, std::string_view name) {
  CollectionView view{std::move(map)};
  if (view.map == nullptr) return view;
  const auto it = view.map->collections.find(name);
  if (it != view.map->collections.end()) {
    view.info = &it->second;
    return view;
  }
  for (const auto& [collection_name, info] : view.map->collections) {
    if (!std::binary_search(info.aliases.begin(), info.aliases.end(), name)) continue;
    view.info = &info;
    break;
  }
  return view;
}

CollectionView FindSameCollection(cluster::ClusterMapPtr map,
                                  const cluster::CollectionInfo& collection) {
  const cluster::CollectionInfo* const info =
      map == nullptr ? nullptr : map->FindSame(collection.config.name, collection.id);
  return info == nullptr ? CollectionView() : CollectionView{std::move(map), info};
}

CollectionView WithShardsOf(const CollectionView& collection, const CollectionView& newer,
                            bool is_switched) {
  auto map = std::make_shared<cluster::ClusterMap>();
  map->version = newer.map->version;
  map->cluster_version = newer.map->cluster_version;
  cluster::CollectionInfo& info =
      map->collections.emplace(collection->config.name, *collection.info).first->second;
  info.shards = newer->shards;
  info.resharding = newer->resharding;
  if (is_switched) info.ReplaceSourcesWithTargets();
  return {std::move(map), &info};
}

RoutingTable::RoutingTable(const Options& options)
    : options_(options), watch_backoff_(kBackoffMin) {}

void RoutingTable::Start() {
  Watch();
  if (options_.key_staleness_max > Duration::zero()) RefreshPeriodically();
}

void RoutingTable::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
  while (active_calls_ > 0) idle_.Wait(mutex_);
}

CachedMap RoutingTable::Cached() const {
  MutexLock lock(mutex_);
  return cached_;
}

StatusOr<cluster::ClusterMapPtr> RoutingTable::ClusterMapForAuth() const {
  const TimePoint now = options_.clock->Now();
  MutexLock lock(mutex_);
  const bool is_fresh =
      options_.key_staleness_max == Duration::zero() ||
      (confirmed_at_.has_value() && now - *confirmed_at_ <= options_.key_staleness_max);
  if (is_fresh && cached_.map != nullptr) return cached_.map;
  return MakeError(Reason::kUnavailable,
                   "this node cannot verify named API keys until it reaches the placement driver, "
                   "which stores the cluster metadata");
}

void RoutingTable::Refresh(Deadline deadline, Callback<cluster::ClusterMapPtr> done) {
  if (!BeginCall()) {
    done(MakeError(Reason::kShuttingDown, "the gateway is shutting down"));
    return;
  }
  options_.placement->GetMap(
      deadline, [self = shared_from_this(), start = options_.clock->Now(),
                 done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
        if (!map.ok()) {
          done(std::move(map));
          return;
        }
        cluster::ClusterMapPtr installed = self->Install({*std::move(map)});
        {
          MutexLock lock(self->mutex_);
          self->confirmed_at_ = std::max(self->confirmed_at_.value_or(start), start);
        }
        done(std::move(installed));
      });
  EndCall();
}

void RoutingTable::RefreshIfStale(uint64_t version, Deadline deadline,
                                  Callback<cluster::ClusterMapPtr> done) {
  cluster::ClusterMapPtr map = Map();
  if (map != nullptr && map->version > version) {
    done(std::move(map));
    return;
  }
  Refresh(deadline, std::move(done));
}

void RoutingTable::Watch() {
  if (!BeginCall()) return;
  const cluster::ClusterMapPtr map = Map();
  options_.placement->WatchMap(map == nullptr ? 0 : map->version,
                               options_.clock->Now() + kWatchTimeout,
                               [weak = weak_from_this()](StatusOr<cluster::ClusterMapPtr> result) {
                                 if (auto self = weak.lock())
                                   self->OnWatchResponse(std::move(result));
                               });
  EndCall();
}

void RoutingTable::OnWatchResponse(StatusOr<cluster::ClusterMapPtr> result) {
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
    if (!BeginCall()) return;
    Install({options_.poll_peers_for_map ? options_.poll_peers_for_map() : nullptr,
             /*is_placement_down=*/true});
    EndCall();
    RunAfter(delay, &RoutingTable::Watch);
    return;
  }
  const cluster::ClusterMapPtr before = Map();
  const cluster::ClusterMapPtr after = Install({*std::move(result)});
  if (after != before) {
    Watch();
  } else {
    // The map is unchanged. Pause to avoid a busy loop if the watch returned early.
    RunAfter(delay, &RoutingTable::Watch);
  }
}

void RoutingTable::RefreshPeriodically() {
  if (!BeginCall()) return;
  Refresh(options_.clock->Now() + kPeriodicRefreshTimeout,
          [self = shared_from_this()](const StatusOr<cluster::ClusterMapPtr>& map) {
            const Duration period = self->options_.key_staleness_max / 8;
            self->RunAfter(map.ok() ? period : std::min(period, kRefreshRetryDelay),
                           &RoutingTable::RefreshPeriodically);
          });
  EndCall();
}

void RoutingTable::RunAfter(Duration delay, void (RoutingTable::*step)()) {
  // The owner may destroy the timer queue once this table is stopped.
  if (!BeginCall()) return;
  options_.timers->RunAfter(delay, [weak = weak_from_this(), step] {
    if (auto self = weak.lock()) std::invoke(step, *self);
  });
  EndCall();
}

cluster::ClusterMapPtr RoutingTable::Install(CachedMap update) {
  MutexLock lock(mutex_);
  cached_.is_placement_down = update.is_placement_down;
  if (update.Supersedes(cached_)) cached_.map = std::move(update.map);
  return cached_.map;
}

bool RoutingTable::BeginCall() {
  MutexLock lock(mutex_);
  if (stopped_) return false;
  ++active_calls_;
  return true;
}

void RoutingTable::EndCall() {
  MutexLock lock(mutex_);
  if (--active_calls_ == 0) idle_.NotifyAll();
}

}  // namespace vectron::gateway
