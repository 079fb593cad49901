#pragma once

#include <string>
#include <string_view>

#include "backup/backup_service.h"
#include "backup/snapshots.h"
#include "base/error.h"

// JSON parsers and serializers for the backup routes and Qdrant's snapshot routes.

namespace vectron::api::rest {

// An empty body selects the defaults.
StatusOr<backup::CreateOptions> ParseCreateBackup(std::string_view body);
StatusOr<backup::RestoreOptions> ParseRestoreBackup(std::string_view body);

struct RecoverSnapshotRequest {
  std::string location;
  std::string checksum;
};
StatusOr<RecoverSnapshotRequest> ParseRecoverSnapshot(std::string_view body);
// Returns UNSUPPORTED unless `priority` is "snapshot", because a recovery always replaces all
// replicas.
Status CheckSnapshotPriority(std::string_view priority);

std::string WriteBackupJob(const backup::JobInfo& job);
std::string WriteBackupInfo(const backup::BackupInfo& info);
std::string WriteSnapshotDescription(const backup::SnapshotInfo& info);

}  // namespace vectron::api::rest
