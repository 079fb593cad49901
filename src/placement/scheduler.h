#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/collection.h"
#include "common/error.h"
#include "common/ids.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"

namespace vectron::placement {

struct SchedulerOptions {
  size_t replicas_per_worker_max = 4096;
  // Groups whose members change at one time: to mend what lacks replicas; for anything else.
  size_t repairs_max = 16;
  size_t moves_max = 4;
  // New replicas that a node fills at one time: each is a copy of a shard.
  size_t joining_per_node_max = 4;
  size_t transfers_max = 4;  // of leadership, at one time
};

// What an operator chose: balance leaves the shard alone.
struct Pin {
  ShardId shard;
  NodeId leader;  // that it shall have; 0: any

  bool operator==(const Pin&) const = default;
};

// Why something that shall be is not.
struct Waiting {
  GroupId group;
  std::string why;
};

struct Plan {
  UpdateReplicas update;
  // To be told to the shard's present leader, until it has happened.
  std::vector<std::pair<NodeId, rpc::LeaderTransfer>> transfers;
  std::vector<Waiting> waiting;
  std::optional<ReplicaId> placement_leader;  // that should take over placement's own group
};

// What brings the cluster nearer to what it shall be, a few steps at a time: pure. In this order:
// replicas that are lost are replaced, collections get the replicas that they lack, drained nodes
// are emptied, replicas that share labels move apart, nodes get their share of replicas, and of
// leaders.
//
// Rules that hold at any time: a group is changed only when its leader has reached the last change
// (but a replica that is lost while it joins is replaced at once); a replica that lives is removed
// only for another one or because there are too many; balance is left alone until it is off by so
// much that a move is an improvement.
Plan MakePlan(const ClusterView& view, const SchedulerOptions& options,
              const std::vector<Pin>& pins = {});

// Chooses the workers of a new collection's shards: `replication_factor` different ones that are
// alive, or as many as there are (an odd number then: two are no safer than one, and fail twice as
// often), sharing as few labels as can be, and among those the ones with the fewest replicas; ties
// by node id. Where too few are alive, silent ones get replicas too, which they fill when they come
// back, as long as most of each shard's are on live ones: what is written meanwhile is on more than
// one disk. `config` without zeros but for shard_count: as many as there are live workers. Pure.
//
// Errors: UNAVAILABLE when no worker is alive, INVALID_ARGUMENT when all are drained,
// TOO_MANY_SHARDS when the workers cannot take so many replicas.
StatusOr<std::vector<std::vector<NodeId>>> PlanCollection(const CollectionConfig& config,
                                                          const ClusterView& view,
                                                          const SchedulerOptions& options);

// How many replicas a group has that shall have `wanted` and can have `possible`.
size_t ReachableSize(size_t wanted, size_t possible);

}  // namespace vectron::placement
