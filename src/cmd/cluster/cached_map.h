#pragma once

#include <string>

#include "common/error.h"
#include "rpc/placement_api.h"

namespace vectron::cmd {

// The latest cluster map, cached in the data directory's `map` file. A node starts from it when
// placement is unreachable. It is only a cache, so losing it is not an error.

// Returns null if the file is missing or unreadable.
rpc::ClusterMapPtr LoadCachedMap(const std::string& dir);
Status SaveCachedMap(const std::string& dir, const rpc::ClusterMapPtr& map);

}  // namespace vectron::cmd
