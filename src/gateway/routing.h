#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"

namespace vectron::gateway {

// A collection's entry in one version of the cluster map. Keeps that map alive.
struct CollectionView {
  cluster::ClusterMapPtr map;
  const cluster::CollectionInfo* info = nullptr;  // Points into `map`. Null if not found.

  explicit operator bool() const { return info != nullptr; }
  const cluster::CollectionInfo* operator->() const { return info; }
};

// Finds a collection by name or alias.
CollectionView FindCollectionInMap(cluster::ClusterMapPtr map, std::string_view name);

// Finds `collection` in another version of the map, ignoring aliases. Returns an empty view if it
// was dropped.
CollectionView FindSameCollection(cluster::ClusterMapPtr map,
                                  const cluster::CollectionInfo& collection);

// Returns `collection` with the shards of `newer`, which is the same collection. If
// `is_switched`, the targets of its resharding replace the sources.
CollectionView WithShardsOf(const CollectionView& collection, const CollectionView& newer,
                            bool is_switched);

struct CachedMap {
  cluster::ClusterMapPtr map;  // Null until the first map is received.
  // True if watching the cluster map has failed on every placement driver member, and none of them
  // has responded since.
  bool is_placement_down = false;

  // Whether this has a newer map than `other`, or the same map with is_placement_down newly set.
  bool Supersedes(const CachedMap& other) const {
    if (map == nullptr) return false;
    return other.map == nullptr || map->version > other.map->version ||
           (map->version == other.map->version && is_placement_down && !other.is_placement_down);
  }
};

// The gateway's cached cluster map, kept up to date by a watch on the placement driver, or by
// polling other nodes while the watch fails. The cache may be stale at any time. When a worker
// rejects a request that was routed with outdated shard information, the gateway calls
// RefreshIfStale to get a newer map. Thread-safe.
class RoutingTable : public std::enable_shared_from_this<RoutingTable> {
 public:
  // The pointers must remain valid until Stop() returns.
  struct Options {
    cluster::PlacementApi* placement = nullptr;
    const Clock* clock = nullptr;
    TimerQueue* timers = nullptr;
    std::function<cluster::ClusterMapPtr()> poll_peers_for_map = nullptr;  // See GatewayOptions.
    Duration key_staleness_max = Duration::zero();                         // See GatewayOptions.
  };

  explicit RoutingTable(const Options& options);

  // Starts watching the cluster map. Call at most once.
  void Start();
  // After this returns, the table makes no more calls to the placement driver and ignores
  // outstanding responses. Idempotent.
  void Stop();

  CachedMap Cached() const;
  cluster::ClusterMapPtr Map() const { return Cached().map; }
  // Returns the cached map if it is recent enough to verify API keys.
  // See Gateway::ClusterMapForAuth.
  StatusOr<cluster::ClusterMapPtr> ClusterMapForAuth() const;

  // Reads the map from the placement driver. The result includes every change made before the call.
  void Refresh(Deadline deadline, Callback<cluster::ClusterMapPtr> done);
  // Returns the cached map if it is newer than `version`. Otherwise, calls Refresh.
  void RefreshIfStale(uint64_t version, Deadline deadline, Callback<cluster::ClusterMapPtr> done);

 private:
  void Watch();
  void OnWatchResponse(StatusOr<cluster::ClusterMapPtr> map);
  void RunAfter(Duration delay, void (RoutingTable::*step)());
  // Refreshes the map periodically. The watch is not enough to bound staleness, because the
  // placement driver member that serves the watch may itself lag behind the leader.
  void RefreshPeriodically();
  // Stores `update.is_placement_down`, and `update.map` if it is newer than the cached map. Returns
  // the cached map.
  cluster::ClusterMapPtr Install(CachedMap update);
  // BeginCall and EndCall bracket each call to the placement driver. BeginCall returns false once
  // the table is stopped.
  bool BeginCall();
  void EndCall();

  const Options options_;

  mutable Mutex mutex_;
  CondVar idle_;
  CachedMap cached_ ABSL_GUARDED_BY(mutex_);
  // The cached map includes every change made before this time.
  std::optional<TimePoint> confirmed_at_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  int active_calls_ ABSL_GUARDED_BY(mutex_) = 0;
  Duration watch_backoff_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::gateway
