#pragma once

#include <cstdint>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "cluster/placement_api.h"
#include "gateway/core.h"
#include "model/data_ops.h"

// Each replica builds its own indexes, so the replicas of a shard can have different backlogs of
// unindexed data. These functions ask replicas for their statistics, which loads no shard and does
// not involve the placement driver.

namespace vectron::gateway {

// The statistics of a shard, as its replica on `node` has reported them.
struct ReportedShard {
  cluster::ShardInfo info;
  NodeId node;
  ShardStats stats;
};

// Returns the statistics of `shards`, with the indexed and unindexed counts of the replica that is
// furthest behind. A replica that is starting, or lacks writes that another one has applied, has at
// least one unindexed vector if its shard has any. Replicas that are down or have failed serve no
// searches, and are left out.
void IncludeBacklogOfAllReplicas(Core* core, std::vector<ReportedShard> shards, Deadline deadline,
                                 Callback<std::vector<ReportedShard>> done);

// Call when the replica on `node` has done `work_used` for a search. Updates in the background what
// the ReplicaSelector knows about the backlogs of the shard's replicas.
void CheckBacklogsAfterSearch(Core* core, const cluster::ShardInfo& shard, NodeId node,
                              uint64_t work_used);

}  // namespace vectron::gateway
