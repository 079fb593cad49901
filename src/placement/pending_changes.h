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

// Tracks the requests to the placement driver whose responses must wait:
// - A collection creation waits until every shard has a leader.
// - A leadership transfer waits until the target node is the leader.
// - A metadata change waits until the affected shards enforce their new fence.
//
// A fence is the minimum version of the cluster map (the routing metadata) that a shard accepts in
// a request. Before the placement driver changes a collection, it raises the collection's fence and
// marks the collection as changing by setting its `pending_change_scope` (see fencing.h).
//
// Not thread-safe. The owner calls CollectFinished after each state change and runs the returned
// callbacks, which may add further requests.
class PendingChanges {
 public:
  using Completions = std::vector<std::function<void()>>;

  void AddCreationWait(std::string name, CollectionId id, Deadline deadline,
                       Callback<cluster::CollectionInfo> done);
  // Waits until every shard of the collections in `scopes` enforces its fence, then responds with
  // each collection's fence version. `scopes` maps a collection name to the parts of its metadata
  // that the change invalidates.
  //
  // The wait times out at `deadline`. It times out earlier, at `leaderless_deadline`, if one of the
  // shards that it still waits for has no leader. On timeout, the request fails with
  // FenceNotCommittedError if `mode` is kAbort, and succeeds anyway if `mode` is kForce.
  //
  // Fails with STALE_EPOCH if a collection stops being marked as changing during the wait. This
  // check skips collections whose scope is kNone.
  void AddFenceWait(FenceScopes scopes, FenceMode mode, Deadline leaderless_deadline,
                    Deadline deadline, Callback<FenceVersions> done);
  // Returns the fence versions of the collections that are marked as changing although no request
  // is waiting to change them.
  FenceVersions AbandonedFences(const Catalog& catalog) const;
  // Removes all fence waits and returns callbacks that fail them with `status`.
  Completions FailFenceWaits(const Status& status);

  // Waits until `node` leads the shard, then responds with the current cluster map version.
  void AddLeaderTransferWait(ShardId shard, NodeId node, Deadline deadline,
                             Callback<uint64_t> done);

  // Removes the requests that have completed or expired and returns their callbacks.
  Completions CollectFinished(const Catalog& catalog, const Liveness& liveness, TimePoint now);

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
