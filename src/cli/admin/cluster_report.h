#pragma once

#include <string>

#include "base/error.h"
#include "vectron/v1/vectron.pb.h"

// Formats the cluster status for operators.

namespace vectron::cli {

// Both functions report the unhealthy shards, then the nodes, then the placement group (the Raft
// group that stores the cluster metadata).
std::string StatusText(const v1::ClusterStatusResponse& status);
std::string StatusJson(const v1::ClusterStatusResponse& status);

// Returns OK if the placement group and all shards are healthy. Otherwise returns UNAVAILABLE with
// a message that describes one of the problems.
Status CheckHealthy(const v1::ClusterStatusResponse& status);

// Lists every replica of every shard, unhealthy shards first. A non-empty `collection` restricts
// the list to that collection. Errors: COLLECTION_NOT_FOUND.
StatusOr<std::string> ShardsText(const v1::ClusterStatusResponse& status,
                                 const std::string& collection);
StatusOr<std::string> ShardsJson(const v1::ClusterStatusResponse& status,
                                 const std::string& collection);

}  // namespace vectron::cli
