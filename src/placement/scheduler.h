#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/collection.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/divergence.h"

namespace vectron::placement {

struct SchedulerOptions {
  size_t replicas_per_worker_max = 4096;
  // Limits on concurrent membership changes. `repairs_max` applies to replacing lost replicas,
  // changing the replication factor and draining nodes. `rebalance_moves_max` applies to
  // rebalancing.
  size_t repairs_max = 16;
  size_t rebalance_moves_max = 4;
  // The limit on concurrently joining replicas per node. Each joining replica receives a full copy
  // of its shard.
  size_t joining_per_node_max = 4;
  size_t leader_transfers_max = 4;  // concurrent leadership transfers
  size_t reshardings_max = 2;       // concurrent splits and merges
};

// Exempts a shard from rebalancing after an operator has moved one of its replicas or its leader.
struct Pin {
  ShardId shard;
  NodeId leader;  // desired leader; 0 means any

  bool operator==(const Pin&) const = default;
};

// A Raft group that cannot reach its desired state, and the reason.
struct BlockedGroup {
  GroupId group;
  std::string reason;
};

struct Plan {
  Divergence divergence;
  pb::UpdateReplicas update;
  // Leadership transfers. Each is resent to the shard's current leader until it completes.
  std::vector<std::pair<NodeId, cluster::LeaderTransfer>> transfers;
  std::vector<BlockedGroup> blocked;
  std::vector<v1::ReshardingStatus> reshardings;
  // The replica that should become the leader of the placement group (the Raft group that stores
  // the cluster metadata). Empty if the leader should not change.
  std::optional<ReplicaId> placement_leader;
};

// Plans a bounded number of steps toward the desired state, without side effects. In priority
// order, it:
// 1. replaces lost replicas,
// 2. resizes groups to their replication factor,
// 3. moves replicas off draining nodes,
// 4. spreads replicas across failure domains, as given by node labels,
// 5. splits and merges shards (resharding_planner.h),
// 6. adds and removes read replicas (read_replica_planner.h),
// 7. balances the nodes' loads (ClusterView::LoadOf), and then their leader counts.
//
// Invariants:
// - A group's membership is changed only after its leader has completed the previous change. The
//   exception is a replica that is lost while joining, which is replaced immediately.
// - A live replica is removed only if it is being replaced or the group has too many.
// - A shard whose copies differ without a majority is left to the operator.
// - Rebalancing starts only when the imbalance is large enough that a move improves it.
Plan MakePlan(const ClusterView& view, const SchedulerOptions& options,
              const std::vector<Pin>& pins = {});

// Chooses the workers for each shard of a new collection, without side effects. Each shard gets
// `replication_factor` distinct live workers. The best worker is the one that shares the fewest
// labels with the shard's other workers. Ties go to the lowest load, then the lowest node id.
//
// If too few workers are alive, unreachable ones are also assigned replicas, as long as a majority
// of each shard's replicas is on live workers. For example, with two live workers and one
// unreachable worker, a shard gets three replicas, and the third catches up when it returns.
//
// If there are still too few workers, the replica count is rounded down to an odd number: a group
// of two tolerates no more failures than a single replica, and loses its quorum twice as often.
//
// Defaults in `config` must be resolved, except that a shard_count of 0 means one shard.
// Errors: UNAVAILABLE if no worker is alive, INVALID_ARGUMENT if all are draining,
// TOO_MANY_SHARDS if the workers' replica limit would be exceeded.
StatusOr<std::vector<std::vector<NodeId>>> PlanCollectionPlacement(const CollectionConfig& config,
                                                                   const ClusterView& view,
                                                                   const SchedulerOptions& options);

Status TooManyShardsError(const SchedulerOptions& options);

// Returns the ids of a new shard's `nodes`, which are indexes into view.nodes(). The first becomes
// its first leader, so that is the best node for it, given each node's number of leaders.
std::vector<NodeId> WithLeaderFirst(const ClusterView& view, std::vector<size_t> nodes,
                                    std::vector<size_t>* leader_counts);

// Returns how many replicas a group gets if `available_count` nodes can host one: `desired` if
// there are enough nodes, and otherwise `available_count` rounded down to an odd number.
size_t AchievableReplicaCount(size_t desired, size_t available_count);

}  // namespace vectron::placement
