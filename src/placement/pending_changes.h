#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/responder.h"
#include "cluster/placement_api.h"
#include "placement/catalog.h"
#include "placement/fencing.h"
#include "placement/liveness.h"

namespace vectron::placement {

// Tracks requests that wait for the cluster: collection creations (until every shard has a leader),
// metadata changes (until their fences are enforced) and leadership transfers. Not thread-safe. The
// owner calls Collect after each state change and runs the returned callbacks with no locks held.
//
// A fence is the minimum cluster map version that a shard accepts in a request (see fencing.h).
class PendingChanges {
 public:
  using Completions = std::vector<std::function<void()>>;

  void AddCreation(std::string name, CollectionId id, Deadline deadline,
                   Callback<cluster::CollectionInfo> done);
  // Waits until every shard of the collections in `scopes` enforces its fence, then responds with
  // the fence versions.
  //
  // The wait times out at `deadline`, or as early as `leaderless_deadline` if a shard that has not
  // confirmed its fence has no leader. On timeout, kAbort fails with FenceFailed, and kForce
  // responds as if the fences were enforced.
  //
  // Fails with STALE_EPOCH if a collection's `pending_change_scope` is cleared during the wait,
  // unless that collection's entry in `scopes` is kNone.
  void AddFences(FenceScopes scopes, FenceMode mode, Deadline leaderless_deadline,
                 Deadline deadline, Callback<FenceVersions> done);
  // The fence versions of the collections whose `pending_change_scope` is set although no request
  // is waiting for their fences.
  FenceVersions AbandonedFences(const Catalog& catalog) const;
  // Removes all fence waits and returns callbacks that fail them with `status`.
  Completions FailFences(const Status& status);

  // Waits until `node` leads the shard, then responds with the current map version.
  void AddTransfer(ShardId shard, NodeId node, Deadline deadline, Callback<uint64_t> done);

  // Removes the requests that have completed or expired and returns their callbacks.
  Completions Collect(const Catalog& catalog, const Liveness& liveness, TimePoint now);

  size_t size() const { return creations_.size() + fence_waits_.size() + transfers_.size(); }

 private:
  struct Creation {
    std::string name;
    CollectionId id;
    Deadline deadline;
    Responder<cluster::CollectionInfo> respond;
  };
  struct FenceWait {
    FenceScopes scopes;
    FenceMode mode;
    Deadline leaderless_deadline;
    Deadline deadline;
    Responder<FenceVersions> respond;
  };

  struct Transfer {
    ShardId shard;
    NodeId node;
    Deadline deadline;
    Responder<uint64_t> respond;
  };

  std::vector<Creation> creations_;
  std::vector<FenceWait> fence_waits_;
  std::vector<Transfer> transfers_;
};

}  // namespace vectron::placement
