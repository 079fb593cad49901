#include "gateway/catalog_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <memory>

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
  probe.views = nullptr;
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

Deadline MapDeadline(const Core& core, Deadline deadline) {
  return std::min(deadline, core.clock().Now() + kMapTimeout);
}

// Implements ConfirmOrRefreshMetadata.
Task<bool> ConfirmOrRefresh(Core* core, std::string name, RequestOptions options) {
  CatalogSnapshot& catalog = *options.catalog;
  const CatalogSnapshot::Resolution resolved = catalog.Resolve(name, core->routing());
  if (resolved.is_usable && !resolved.is_provisional) {
    auto map = co_await AwaitCall<cluster::ClusterMapPtr>([&](auto done) {
      ReadCurrentMap(core, FallbackDeadline(*core, options.deadline), std::move(done));
    });
    if (map.ok()) co_return catalog.SetCurrentMap(*std::move(map));
    VECTRON_CO_ASSIGN_OR_RETURN(const bool is_confirmed, co_await AwaitCall<bool>([&](auto done) {
                                  ConfirmWithShards(core, name, options, std::move(done));
                                }));
    if (is_confirmed) co_return false;
    // Either the map is outdated, or the placement driver and the shards were all electing leaders.
  }

  // Replace the snapshot's map with the current map or, while the placement driver is down, with a
  // newer cached map that is usable for `name`.
  const Deadline deadline = MapDeadline(*core, options.deadline);
  while (true) {
    const CachedMap cached = core->routing().Cached();
    if (catalog.TrySetNewerMap(name, cached)) co_return true;
    const CollectionView view = FindCollectionInMap(cached.map, name);
    if (cached.is_placement_down && view &&
        PendingChangeScope(*view.info, name) != FenceScope::kNone) {
      VECTRON_CO_ASSIGN_OR_RETURN(const bool is_admitted, co_await AwaitCall<bool>([&](auto done) {
                                    ProbeShards(core, name, MapBeforeFence(*view.info, name),
                                                options, std::move(done));
                                  }));
      if (is_admitted) {
        catalog.SetCachedMap(cached);
        catalog.Confirm(name);
        co_return true;
      }
    }
    auto map = co_await AwaitCall<cluster::ClusterMapPtr>([&](auto done) {
      std::make_shared<MapWaiter>(core, cached, std::move(done))->Start(deadline);
    });
    VECTRON_CO_RETURN_IF_ERROR(map.status());
    if (*map != nullptr) co_return catalog.SetCurrentMap(*std::move(map));
  }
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
  ConfirmOrRefresh(core, name, options).Start(std::move(done));
}

}  // namespace vectron::gateway
