#include "gateway/catalog_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>

#include "gateway/read_requests.h"

namespace vectron::gateway {
namespace {

// Timeout for reading the cluster map from the placement driver. Long enough to outlast a leader
// election there.
constexpr std::chrono::seconds kMapTimeout{8};
// Either the placement driver or the shards can confirm that a CatalogSnapshot is current. This is
// how long to wait for one of these sources before falling back to the other.
constexpr std::chrono::seconds kFallbackAfter{2};
constexpr std::chrono::milliseconds kCachePollPeriod{50};

Deadline FallbackDeadline(const Core& core, Deadline deadline) {
  const TimePoint now = core.clock().Now();
  return now + std::min<Duration>((deadline - now) / 3, kFallbackAfter);
}

void ConfirmWithPlacementDriver(Core* core, std::shared_ptr<CatalogSnapshot> catalog,
                                Deadline deadline, Callback<bool> done) {
  ReadCurrentMap(core, deadline,
                 [catalog = std::move(catalog),
                  done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
                   if (!map.ok()) return done(map.status());
                   done(catalog->SetCurrentMap(*std::move(map)));
                 });
}

// Looks up the collection or alias `name` in the map `cached`, sends an empty read to its shards,
// and reports whether any shard accepted the read. A shard rejects requests whose map version is
// below the shard's minimum, which is called its fence.
void ProbeShards(Core* core, const std::string& name, CachedMap cached,
                 const RequestOptions& options, absl::AnyInvocable<void(bool)> done) {
  // The snapshot is pinned so that the probe does not fetch a newer map from the placement driver.
  const auto snapshot =
      std::make_shared<CatalogSnapshot>(CatalogSnapshot::Pin::kAlways, std::move(cached));
  RequestOptions probe = options;
  probe.deadline = FallbackDeadline(*core, options.deadline);
  probe.allow_partial = true;
  probe.catalog = snapshot;
  probe.origin = RequestOptions::Origin::kInternalRead;
  probe.guard = nullptr;  // The probe returns no data.
  probe.tenants.clear();
  StatsOperation read(
      name, FilterRef(), std::move(probe),
      [snapshot, done = std::move(done)](const StatusOr<CollectionInfoWithStats>&) mutable {
        done(!snapshot->FindUnconfirmed().has_value());
      });
  read.is_probe = true;
  RunOperation(core, std::move(read));
}

// Returns a map that shows `fenced_collection` without its pending metadata change. The map's
// version is just below the fence that was raised for that change. The change commits only after
// every shard has committed the new fence. So if a shard accepts a request based on this map, the
// change has not been committed.
CachedMap MapBeforeFence(const cluster::CollectionInfo& fenced_collection,
                         const std::string& name) {
  const Fence& fence = fenced_collection.shards.front().fence;
  auto map = std::make_shared<cluster::ClusterMap>();
  map->version = (fenced_collection.config.name == name ? fence.min_version_by_name
                                                        : fence.min_version_by_alias) -
                 1;
  map->collections.emplace(fenced_collection.config.name, fenced_collection)
      .first->second.pending_change_scope = FenceScope::kNone;
  return {std::move(map)};
}

// Reads the current map from the placement driver and passes it to `done`. If the routing table
// gets a map that supersedes `cached_map` before that read finishes, passes null to `done` instead.
class MapWaiter : public std::enable_shared_from_this<MapWaiter> {
 public:
  MapWaiter(Core* core, CachedMap cached_map, Callback<cluster::ClusterMapPtr> done)
      : core_(core), cached_map_(std::move(cached_map)), done_(std::move(done)) {}

  void Start(Deadline deadline) {
    PollLater();
    ReadCurrentMap(core_, deadline,
                   [self = shared_from_this()](StatusOr<cluster::ClusterMapPtr> map) {
                     self->Finish(std::move(map));
                   });
  }

 private:
  void PollLater() {
    core_->timers().RunAfter(kCachePollPeriod, [self = shared_from_this()] {
      if (self->is_finished_) return;
      if (!self->core_->routing().Cached().Supersedes(self->cached_map_)) return self->PollLater();
      self->Finish(cluster::ClusterMapPtr());
    });
  }

  void Finish(StatusOr<cluster::ClusterMapPtr> map) {
    if (is_finished_.exchange(true)) return;
    // The poll timer or the map read may still hold this object. Move `done_` out, so that they do
    // not keep the request's state alive.
    Callback<cluster::ClusterMapPtr> done = std::move(done_);
    done(std::move(map));
  }

  Core* const core_;
  const CachedMap cached_map_;
  Callback<cluster::ClusterMapPtr> done_;
  std::atomic<bool> is_finished_{false};
};

// Implements ConfirmOrRefreshMetadata for a snapshot that the shards cannot confirm. Replaces the
// snapshot's map with the current map or, while the placement driver is down, with a newer cached
// map that is usable for `name`.
void RenewSnapshot(Core* core, const std::string& name, const RequestOptions& options,
                   Deadline deadline, Callback<bool> done) {
  const CachedMap cached = core->routing().Cached();
  if (options.catalog->TrySetNewerMap(name, cached)) return done(true);
  auto on_probed = [core, name, options, deadline, cached,
                    done = std::move(done)](bool is_admitted) mutable {
    if (is_admitted) {
      options.catalog->SetCachedMap(cached);
      options.catalog->Confirm(name);
      return done(true);
    }
    auto on_map_received = [core, name, options, deadline,
                            done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
      if (!map.ok()) return done(map.status());
      if (*map == nullptr) return RenewSnapshot(core, name, options, deadline, std::move(done));
      done(options.catalog->SetCurrentMap(*std::move(map)));
    };
    std::make_shared<MapWaiter>(core, cached, std::move(on_map_received))->Start(deadline);
  };
  const CollectionView view = FindCollectionInMap(cached.map, name);
  if (!cached.is_placement_down || !view ||
      PendingChangeScope(*view.info, name) == FenceScope::kNone) {
    return on_probed(false);
  }
  ProbeShards(core, name, MapBeforeFence(*view.info, name), options, std::move(on_probed));
}

Deadline MapDeadline(const Core& core, Deadline deadline) {
  return std::min(deadline, core.clock().Now() + kMapTimeout);
}

}  // namespace

void ReadCurrentMap(Core* core, Deadline deadline, Callback<cluster::ClusterMapPtr> done) {
  core->routing().Refresh(
      MapDeadline(*core, deadline),
      [done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
        if (map.ok()) return done(std::move(map));
        done(MakeError(Reason::kUnavailable,
                       fmt::format("cannot read the current collection metadata from the "
                                   "placement driver: {}",
                                   std::string(map.status().message()))));
      });
}

void ConfirmWithShards(Core* core, const std::string& name, const RequestOptions& options,
                       absl::AnyInvocable<void(bool)> done) {
  const CatalogSnapshot::Resolution resolved = options.catalog->Resolve(name, core->routing());
  if (resolved.is_confirmed || !resolved.is_usable) return done(resolved.is_confirmed);
  ProbeShards(core, name, {resolved.collection.map, resolved.is_provisional}, options,
              [name, catalog = options.catalog, done = std::move(done)](bool is_admitted) mutable {
                if (is_admitted) catalog->Confirm(name);
                done(is_admitted);
              });
}

void ConfirmOrRefreshMetadata(Core* core, const std::string& name, const RequestOptions& options,
                              Callback<bool> done) {
  const CatalogSnapshot::Resolution resolved = options.catalog->Resolve(name, core->routing());
  if (!resolved.is_usable || resolved.is_provisional) {
    return RenewSnapshot(core, name, options, MapDeadline(*core, options.deadline),
                         std::move(done));
  }
  auto fall_back_to_shards = [core, name, options,
                              done = std::move(done)](StatusOr<bool> replaced) mutable {
    if (replaced.ok()) return done(std::move(replaced));
    ConfirmWithShards(core, name, options,
                      [core, name, options, done = std::move(done)](bool is_confirmed) mutable {
                        if (is_confirmed) return done(false);
                        // Neither source confirmed the map. Either the map is outdated, or the
                        // placement driver and the shards were all electing leaders.
                        RenewSnapshot(core, name, options, MapDeadline(*core, options.deadline),
                                      std::move(done));
                      });
  };
  ConfirmWithPlacementDriver(core, options.catalog, FallbackDeadline(*core, options.deadline),
                             std::move(fall_back_to_shards));
}

}  // namespace vectron::gateway
