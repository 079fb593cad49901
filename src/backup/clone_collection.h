#pragma once

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "backup/job.h"

namespace vectron::backup {

// Runs the job of BackupService::Clone (ADR 108). `lease` is that of its StagingCollection.
Status CloneCollection(const CloneOptions& options, const ClusterAccess& cluster, Duration lease,
                       Job* job);

}  // namespace vectron::backup
