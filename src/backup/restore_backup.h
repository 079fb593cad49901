#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/repository.h"

namespace vectron::backup {

// Restores the selected collections in batches of 32. Each is built as a hidden StagingCollection
// with the given lease, and is published (made visible under its name) once every collection in the
// batch has all its data and replicas. Blocks. After an error, published collections remain.
Status RestoreBackup(const RestoreOptions& options, const ClusterAccess& cluster, Duration lease,
                     Repository* repository, Job* job);

}  // namespace vectron::backup
