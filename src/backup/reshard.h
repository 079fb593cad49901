#pragma once

#include <string>

#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/manifest.h"
#include "backup/repository.h"

namespace vectron::backup {

// Writes the points and id sets of `backup` to the empty collection `name` through the gateway, so
// that the collection's shard count may differ from the backup's. Downloads one shard's RocksDB
// files at a time to the scratch directory, and holds one batch of points in memory. Blocks.
Status Reshard(const CollectionBackup& backup, const std::string& name,
               const ClusterAccess& cluster, Repository* repository, Job* job);

}  // namespace vectron::backup
