#pragma once

#include <string>

#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/manifest.h"
#include "backup/repository.h"

namespace vectron::backup {

// Restores the points and id sets (named sets of point ids) of `backup` into the empty collection
// `name`, which may have a different number of shards. The data is sent as ordinary writes through
// the gateway, which routes each point to its new shard. Downloads one shard's RocksDB files at a
// time to a temporary directory, and holds one batch of points in memory. Blocks until done.
Status Reshard(const CollectionBackup& backup, const std::string& name,
               const ClusterAccess& cluster, Repository* repository, Job* job);

}  // namespace vectron::backup
