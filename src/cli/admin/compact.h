#pragma once

#include <string>

#include "cli/admin/cluster_client.h"

namespace vectron::cli {

// `vectron admin compact`: compacts the collection shard by shard and prints each replica's
// outcome. UNAVAILABLE, naming them, if any replicas may still hold deleted data;
// COLLECTION_NOT_FOUND.
Status CompactCollection(const AdminOptions& options, const std::string& collection);

}  // namespace vectron::cli
