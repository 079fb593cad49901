#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/catalog.h"
#include "placement/placement.h"

// Unsafe recovery of a placement group that has permanently lost its quorum (ADR 64). It runs on a
// surviving member, before Placement::Start.

namespace vectron::placement {

// The cluster state that the surviving member has collected from disk and from other nodes.
struct RecoveryInput {
  cluster::ShardReplica survivor;
  std::set<NodeId> lost;              // the nodes that the operator declared lost
  std::set<NodeId> running;           // nodes in `lost` that still responded
  std::set<NodeId> responded;         // the other nodes that sent their maps
  cluster::ClusterMapPtr newest_map;  // the newest map seen; not null
  uint64_t checkpoint_version = 0;    // the map version of the survivor's checkpoint
};

// Returns the nodes that are neither lost nor removed and have not sent their map. They may have
// acted on a map that is newer than `input.newest_map`.
std::vector<cluster::NodeInfo> NodesWithoutResponse(const RecoveryInput& input);

// Returns INVALID_ARGUMENT, with a remedy, if recovery is unnecessary or could split the cluster.
StatusOr<RecoverPlacement> PlanRecovery(const RecoveryInput& input);

// Describes what the recovery would do and what could be lost, for the operator.
std::string DescribeRecovery(const RecoveryInput& input);

// Returns the map of the checkpoint in `dir`, which has version 0 if there is no checkpoint yet.
// Errors: CORRUPTION, INCOMPATIBLE_FORMAT.
StatusOr<cluster::ClusterMapPtr> LoadCheckpointedMap(const std::string& dir);

// Makes the new replica `command.member` take over the Raft log of replica `options.self`, commits
// `command`, and writes a checkpoint. Blocks, and leaves the group stopped. From then on, only the
// new replica can start. After an error or a crash, call this again with the same `command.member`.
Status CommitRecovery(const RecoverPlacement& command, const PlacementOptions& options,
                      const PlacementEnvironment& environment);

}  // namespace vectron::placement
