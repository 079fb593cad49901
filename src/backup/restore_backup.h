#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"
#include "backup/shard_copier.h"

namespace vectron::backup {

// Restores the collections that `options` selects, in batches of 32. Each collection is first built
// as a hidden StagingCollection. It is published (made visible under its name) once every
// collection in the batch has all its data and replicas. If the restore is interrupted, its hidden
// collections remain for a while, and the same restore continues with them.
//
// Blocks until the restore ends. After an error, collections that were already published remain.
Status RestoreBackup(const RestoreOptions& options, const ClusterAccess& cluster,
                     CopyOptions copy_options, Duration lease, Repository* repository, Job* job);

}  // namespace vectron::backup
