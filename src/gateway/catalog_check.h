#pragma once

#include <optional>
#include <string>
#include <utility>

#include "base/task.h"
#include "gateway/catalog_snapshot.h"
#include "gateway/core.h"
#include "gateway/retry.h"
#include "gateway/shard_views.h"

// Confirms that a request's CatalogSnapshot (its copy of the collection metadata) is current. This
// usually needs no extra work: shards reject requests that were routed with outdated metadata
// (model/fence.h), so a shard that accepts the request confirms the snapshot. These functions are
// for requests that no shard has accepted. They require `options.deadline` and `options.catalog`
// (the snapshot) to be set.

namespace vectron::gateway {

// Reads the cluster map linearizably. Fails with UNAVAILABLE within seconds if the placement driver
// does not respond.
void ReadCurrentMap(Core* core, Deadline deadline, Callback<cluster::ClusterMapPtr> done);

// Sends an empty read to the shards of collection `name`. If any shard accepts the read, marks the
// metadata for `name` as confirmed. Reports whether that metadata is confirmed.
void ConfirmWithShards(Core* core, const std::string& name, const RequestOptions& options,
                       absl::AnyInvocable<void(bool)> done);

// Confirms the metadata for `name` with the placement driver or, if that is down, with the shards.
// Passes false to `done` if the existing snapshot was confirmed. Passes true if the snapshot was
// replaced. The caller must then repeat its work, and `name` may not be confirmed yet in the new
// snapshot. Fails with UNAVAILABLE if neither source can confirm the metadata.
void ConfirmOrRefreshMetadata(Core* core, const std::string& name, const RequestOptions& options,
                              Callback<bool> done);

// Runs all stages of a read with the same CatalogSnapshot, and repeats the read if that snapshot
// turns out to be outdated. The snapshot is checked even if the read failed, because the outdated
// metadata may have caused the failure, for example through a query limit that was since raised.
// Also repeats the read if it has lost one of `options.views`.
template <typename T>
Task<T> ReadWithCheckedCatalog(Core* core, RequestOptions options,
                               absl::AnyInvocable<void(RequestOptions, Callback<T>)> attempt) {
  while (true) {
    StatusOr<T> result =
        co_await AwaitCall<T>([&](auto done) { attempt(options, std::move(done)); });
    const Status& status = result.status();
    if (options.views != nullptr && options.views->RestartAfter(status)) continue;
    const bool is_final = absl::IsCancelled(status) || ReasonOf(status) == Reason::kRateLimited;
    for (bool is_replaced = false; !is_replaced;) {
      const std::optional<std::string> name = options.catalog->FindUnconfirmed();
      const bool is_outage = IsShardFailure(status) && !options.catalog->is_invalid();
      if (!name.has_value() || is_outage || is_final) co_return std::move(result);
      VECTRON_CO_ASSIGN_OR_RETURN(is_replaced, co_await AwaitCall<bool>([&](auto done) {
                                    ConfirmOrRefreshMetadata(core, *name, options, std::move(done));
                                  }));
    }
  }
}

}  // namespace vectron::gateway
