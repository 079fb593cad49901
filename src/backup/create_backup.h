#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"

namespace vectron::backup {

// Creates the backup named in `options.backup`, one shard at a time. One replica of the shard
// exports a snapshot, and the snapshot's files are uploaded unless `repository` already has them.
// Blocks. Does not delete old backups.
Status CreateBackup(const CreateOptions& options, const ClusterAccess& cluster,
                    Repository* repository, Job* job);

}  // namespace vectron::backup
