#pragma once

#include <string>

#include "base/error.h"
#include "vectron/v1/vectron.pb.h"

// Formats the cluster status for operators.

namespace vectron::cli {

// Reports unhealthy shards, then the nodes, then the placement group.
std::string StatusText(const v1::ClusterStatusResponse& status);
std::string StatusJson(const v1::ClusterStatusResponse& status);

// Returns UNAVAILABLE, naming one problem, unless the placement group and all shards are healthy.
Status CheckHealthy(const v1::ClusterStatusResponse& status);

// Lists every replica of every shard, unhealthy shards first. A non-empty `collection` restricts
// the list to that collection. Errors: COLLECTION_NOT_FOUND.
StatusOr<std::string> ShardsText(const v1::ClusterStatusResponse& status,
                                 const std::string& collection);
StatusOr<std::string> ShardsJson(const v1::ClusterStatusResponse& status,
                                 const std::string& collection);

}  // namespace vectron::cli
