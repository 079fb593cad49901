#pragma once

#include <memory>
#include <string>
#include <utility>

#include "gateway/catalog_snapshot.h"
#include "gateway/core.h"
#include "gateway/retry.h"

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
template <typename T>
class CatalogCheckedRead : public std::enable_shared_from_this<CatalogCheckedRead<T>> {
 public:
  using Attempt = absl::AnyInvocable<void(RequestOptions, Callback<T>)>;

  CatalogCheckedRead(Core* core, RequestOptions options, Attempt attempt, Callback<T> done)
      : core_(core),
        options_(std::move(options)),
        attempt_(std::move(attempt)),
        done_(std::move(done)) {}

  void Run() {
    attempt_(options_, [self = this->shared_from_this()](StatusOr<T> result) {
      self->Finish(std::move(result));
    });
  }

 private:
  void Finish(StatusOr<T> result) {
    const std::optional<std::string> name = options_.catalog->FindUnconfirmed();
    const bool is_outage = IsShardFailure(result.status()) && !options_.catalog->is_invalid();
    const bool is_final =
        absl::IsCancelled(result.status()) || ReasonOf(result.status()) == Reason::kRateLimited;
    if (!name.has_value() || is_outage || is_final) {
      return done_(std::move(result));
    }
    ConfirmOrRefreshMetadata(core_, *name, options_,
                             [self = this->shared_from_this(),
                              result = std::move(result)](const StatusOr<bool>& replaced) mutable {
                               if (!replaced.ok()) return self->done_(replaced.status());
                               *replaced ? self->Run() : self->Finish(std::move(result));
                             });
  }

  Core* const core_;
  const RequestOptions options_;
  Attempt attempt_;
  Callback<T> done_;
};

}  // namespace vectron::gateway
