#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"

namespace vectron::backup {

// Restores the selected collections in batches of 32. Each is built as a StagingCollection with the
// given lease, and is published once its whole batch has all its data and replicas. Blocks. After
// an error, the collections that were already published remain.
Status RestoreBackup(const RestoreOptions& options, const ClusterAccess& cluster, Duration lease,
                     Repository* repository, Job* job);

}  // namespace vectron::backup
