#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "placement/admin_commands.h"
#include "placement/cluster_view.h"

// Unsafe recovery of a shard that has permanently lost its quorum (ADR 64). The shard continues
// from the first of these that exists:
// 1. The intact copy, voter or read replica, that has applied the most entries.
// 2. A damaged copy, which the operator then salvages. The target of a resharding skips this.
// 3. A copy that was being added, and has received only some points.
// 4. For the target of a resharding, its sources. For a switching source, its targets.
// 5. Nothing: a new shard takes over the hash range. The lost nodes are removed first, because a
//    removed node never deletes its files.
//
// The other copies are quarantined.

namespace vectron::placement {

// Plans `vectron admin recover-shard`. Unless `accepts_data_loss` is set, returns INVALID_ARGUMENT
// with the shard's copies, the choice among them, and the loss. Other errors: see PlanAdminCommand.
StatusOr<AdminPlan> PlanShardRecovery(const ClusterView::Group& shard, bool accepts_data_loss,
                                      const ClusterView& view);

// Returns the next step in replacing a lost shard with an empty one on `node`: a resharding that is
// published without waiting for its feeds. The new shard has a new id, so the old replicas cannot
// disturb it. `applied` is the lost shard's last known log index, or 0. Errors: UNAVAILABLE.
StatusOr<AdminPlan> NextReplacementStep(const cluster::CollectionInfo& collection,
                                        const cluster::ShardInfo& shard, LogIndex applied,
                                        NodeId node);

// Returns the operator's next commands for the shards that have no quorum.
std::vector<std::string> ShardRecoveryAdvice(const ClusterView& view);

}  // namespace vectron::placement
