#pragma once

#include <string>

#include "base/error.h"
#include "cluster/placement_api.h"

namespace vectron::server {

// A node caches the latest cluster map (the nodes, collections and replica locations) in the file
// `map` in its data directory. If the placement driver is unreachable at startup, the node uses the
// cached map. Losing the file is not an error.

// Returns null if the file is missing or unreadable.
cluster::ClusterMapPtr LoadCachedMap(const std::string& dir);
Status SaveCachedMap(const std::string& dir, const cluster::ClusterMapPtr& map);

}  // namespace vectron::server
