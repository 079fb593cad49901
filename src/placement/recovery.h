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

// Unsafe recovery of the placement group (the Raft group that stores the cluster map) after it has
// permanently lost its quorum (ADR 64). Recovery runs before Placement::Start, on a surviving
// member, or on any other node if no member survives.

namespace vectron::placement {

// The cluster state that the surviving member has collected from disk and from other nodes.
struct RecoveryInput {
  cluster::ShardReplica survivor;     // its replica id is 0 if it is not a member
  std::set<NodeId> lost;              // the nodes that the operator declared lost
  std::set<NodeId> running;           // nodes in `lost` that still responded
  std::set<NodeId> responded;         // nodes not in `lost` that sent their cluster map
  cluster::ClusterMapPtr newest_map;  // the newest map seen; not null
  uint64_t checkpoint_version = 0;    // the map version of the survivor's checkpoint
};

// Returns the nodes that are neither lost nor removed and have not sent their map. They may have
// acted on a map that is newer than `input.newest_map`.
std::vector<cluster::NodeInfo> NodesWithoutResponse(const RecoveryInput& input);

// Returns the RecoverPlacement command to pass to CommitRecovery. If recovery is unnecessary or
// could cause a split brain, returns INVALID_ARGUMENT with a message that tells the operator what
// to do instead.
StatusOr<Command> PlanRecovery(const RecoveryInput& input);

// Describes what the recovery would do and what could be lost, for the operator.
std::string DescribeRecovery(const RecoveryInput& input);

// Returns the cluster map stored in the checkpoint in `dir`. If there is no checkpoint yet, returns
// a map with version 0. Errors: CORRUPTION, INCOMPATIBLE_FORMAT.
StatusOr<cluster::ClusterMapPtr> LoadCheckpointedMap(const std::string& dir);

// Gives the survivor a new replica id: the command's `member` takes over the Raft log of
// the old replica `options.self`, which can never start again, or starts a new log if that id is 0.
// Then commits `command` and writes a checkpoint. Blocks until done, and leaves the group stopped.
// After an error or a crash, call this again with the same `member`.
Status CommitRecovery(const Command& command, const PlacementOptions& options,
                      const PlacementEnvironment& environment);

}  // namespace vectron::placement
