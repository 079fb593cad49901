#include "gateway/catalog_check.h"

#include <fmt/format.h>

#include <algorithm>

#include "gateway/read_requests.h"

namespace vectron::gateway {
namespace {

// Long enough to outlast a placement leader election.
constexpr std::chrono::seconds kMapTimeout{8};
// The timeout for one source of confirmation when another can be tried next.
constexpr std::chrono::seconds kFallbackAfter{2};

Deadline FallbackDeadline(const Core& core, Deadline deadline) {
  const TimePoint now = core.clock().Now();
  return now + std::min<Duration>((deadline - now) / 3, kFallbackAfter);
}

void ConfirmWithPlacement(Core* core, std::shared_ptr<CatalogSnapshot> catalog, Deadline deadline,
                          Callback<bool> done) {
  ReadCurrentMap(core, deadline,
                 [catalog = std::move(catalog),
                  done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
                   if (!map.ok()) return done(map.status());
                   done(catalog->Replace(*std::move(map)));
                 });
}

}  // namespace

void ReadCurrentMap(Core* core, Deadline deadline, Callback<cluster::ClusterMapPtr> done) {
  core->routing().Refresh(
      std::min(deadline, core->clock().Now() + kMapTimeout),
      [done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
        if (map.ok()) return done(std::move(map));
        done(MakeError(Reason::kUnavailable,
                       fmt::format("cannot read the current collection metadata from placement: {}",
                                   std::string(map.status().message()))));
      });
}

void ConfirmWithShards(Core* core, const std::string& name, const RequestOptions& options,
                       absl::AnyInvocable<void(bool)> done) {
  const CatalogSnapshot::Resolution resolved = options.catalog->Resolve(name, core->routing());
  if (resolved.is_confirmed || !resolved.is_usable) return done(resolved.is_confirmed);
  // The probe uses a pinned copy so that it does not fall back to placement itself.
  const auto copy =
      std::make_shared<CatalogSnapshot>(CatalogSnapshot::Pin::kAlways, resolved.collection.map);
  RequestOptions probe = options;
  probe.deadline = FallbackDeadline(*core, options.deadline);
  probe.allow_partial = true;
  probe.catalog = copy;
  RunOperation(core, StatsOperation(name, "", std::move(probe),
                                    [name, copy, catalog = options.catalog, done = std::move(done)](
                                        const StatusOr<CollectionReport>&) mutable {
                                      const bool is_confirmed =
                                          !copy->FindUnconfirmed().has_value();
                                      if (is_confirmed) catalog->Confirm(name);
                                      done(is_confirmed);
                                    }));
}

void ConfirmName(Core* core, const std::string& name, const RequestOptions& options,
                 Callback<bool> done) {
  if (!options.catalog->Resolve(name, core->routing()).is_usable) {
    return ConfirmWithPlacement(core, options.catalog, options.deadline, std::move(done));
  }
  auto fall_back_to_shards = [core, name, options,
                              done = std::move(done)](StatusOr<bool> replaced) mutable {
    if (replaced.ok()) return done(std::move(replaced));
    ConfirmWithShards(
        core, name, options, [core, options, done = std::move(done)](bool is_confirmed) mutable {
          if (is_confirmed) return done(false);
          // Placement and the shards may both have been electing a leader.
          ConfirmWithPlacement(core, options.catalog, options.deadline, std::move(done));
        });
  };
  ConfirmWithPlacement(core, options.catalog, FallbackDeadline(*core, options.deadline),
                       std::move(fall_back_to_shards));
}

}  // namespace vectron::gateway
