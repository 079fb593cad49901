#pragma once

#include <string>

#include "base/error.h"
#include "cluster/placement_api.h"

namespace vectron::server {

// The latest cluster map, cached in the data directory's `map` file. A node starts from it when
// the placement driver is unreachable. It is only a cache, so losing it is not an error.

// Returns null if the file is missing or unreadable.
cluster::ClusterMapPtr LoadCachedMap(const std::string& dir);
Status SaveCachedMap(const std::string& dir, const cluster::ClusterMapPtr& map);

}  // namespace vectron::server
