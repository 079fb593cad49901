#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/cluster_view.h"

namespace vectron::placement {

// The differences among the hashes that the live copies of each shard have reported for the same
// log index (ADR 95).
struct Divergence {
  // The copies that differ from a majority of their voters, by node.
  std::map<NodeId, std::vector<cluster::DivergedReplica>> outvoted;
  // The shards whose copies differ, without such a majority. None of their copies may be removed
  // for it, because any of them can be the best.
  std::vector<ShardId> undecided;

  // Returns the operator's next command for the undecided shards, or "" if there are none.
  std::string Advice() const;
};

// A hash wins if a majority of the voters has it, and no other hash is on more copies. A copy that
// has failed a verification supports no hash.
Divergence FindDivergence(const ClusterView& view);

}  // namespace vectron::placement
