#pragma once

#include <string>

#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/manifest.h"
#include "backup/repository.h"

namespace vectron::backup {

// Writes the points and id sets of `backup` to the empty collection `name` through the gateway, so
// that its shard count may differ. Downloads one shard's store at a time to the scratch directory,
// and holds one batch in memory. Blocks.
Status Reshard(const CollectionBackup& backup, const std::string& name,
               const ClusterAccess& cluster, Repository* repository, Job* job);

}  // namespace vectron::backup
