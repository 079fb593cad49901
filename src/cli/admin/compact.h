#pragma once

#include <string>

#include "cli/admin/cluster_client.h"

namespace vectron::cli {

// `vectron admin compact`: compacts the collection shard by shard, which removes deleted data from
// disk, and prints each replica's outcome. Errors: COLLECTION_NOT_FOUND, or UNAVAILABLE with a list
// of the replicas that were not compacted and may still hold deleted data.
Status CompactCollection(const AdminOptions& options, const std::string& collection);

}  // namespace vectron::cli
