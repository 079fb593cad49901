#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"

namespace vectron::backup {

// Writes the backup `options.backup`, one shard at a time: a replica exports a snapshot, and the
// files that are not yet in the backup target are uploaded. Blocks. Does not apply the retention
// policy.
Status CreateBackup(const CreateOptions& options, const ClusterAccess& cluster,
                    Repository* repository, Job* job);

}  // namespace vectron::backup
