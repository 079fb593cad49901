#pragma once

#include <cstddef>
#include <cstdint>
#include <set>

#include "base/error.h"
#include "placement/cluster_view.h"
#include "placement/node_selector.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// How far above its sources' logs a target's log starts. A resharding starts again if a source uses
// up half of this.
inline constexpr uint64_t kStartIndexMargin = uint64_t{1} << 30;

// The placement driver's side of resharding (model/resharding.h). For each collection, it advances
// or aborts the resharding in progress, or begins one for the first of these reasons:
// 1. An operator has requested a number of shards, or there are fewer than the minimum.
// 2. A shard has outgrown ShardSizeMax. Its targets are about half that size.
// 3. Adjacent shards together have less than a quarter of that size. The gap to the size after a
//    split keeps a collection from splitting and merging by turns.
//
// Adds the steps to `plan->update`, and their status to `plan->reshardings`. At most `count_max`
// reshardings run at a time. The groups in `changing` have a membership change, so they must wait.
void PlanReshardings(const ClusterView& view, size_t count_max, const std::set<GroupId>& changing,
                     NodeSelector* selector, Plan* plan);

// A shard splits when it exceeds either size. The memory is a quarter of what a typical worker has,
// which leaves room for the targets and for balancing.
Footprint ShardSizeMax(const ClusterView& view);

// Returns INVALID_ARGUMENT if `shard_count` shards would be so large that they split again, or
// so many that they fill the workers, or if more shards would reunite a tenant that has split.
Status CheckShardCountFits(const ClusterView& view, const cluster::CollectionInfo& collection,
                           uint32_t shard_count);

}  // namespace vectron::placement
