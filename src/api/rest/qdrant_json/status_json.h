#pragma once

#include <string>

#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::api::rest {

// Formats `status` as JSON for GET /cluster/status. Unlike the Qdrant-compatible GET /cluster (see
// cluster_json.h), this endpoint reports the leader of every shard and the lag of every replica.
// `self` is the local node.
std::string WriteClusterStatus(const cluster::ClusterStatus& status, NodeId self);

}  // namespace vectron::api::rest
