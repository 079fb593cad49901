#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"
#include "backup/shard_copier.h"

namespace vectron::backup {

// Creates the backup named in `options.backup`. One replica of each shard exports a snapshot, and
// the snapshot's files are uploaded unless `repository` already has them, from another backup or
// from an interrupted one. A collection that is unavailable is left out, and makes the call fail
// after it has stored the rest. Blocks. Does not delete old backups.
Status CreateBackup(const CreateOptions& options, const ClusterAccess& cluster,
                    CopyOptions copy_options, Repository* repository, Job* job);

}  // namespace vectron::backup
