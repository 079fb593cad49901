#pragma once

#include <string>

#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::api::rest {

// Returns the result of GET /cluster/status. `self` is the local node. Unlike Qdrant's format in
// cluster_json.h, this format includes the leader of every shard and the lag of every replica.
std::string WriteClusterStatus(const cluster::ClusterStatus& status, NodeId self);

}  // namespace vectron::api::rest
