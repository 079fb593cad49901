#pragma once

#include <string>
#include <string_view>

#include "backup/backup_service.h"
#include "backup/snapshots.h"
#include "base/error.h"
#include "cluster/placement_api.h"

// JSON parsers and serializers for the backup routes and Qdrant's snapshot routes.

namespace vectron::api::rest {

// An empty body selects the defaults.
StatusOr<backup::CreateOptions> ParseCreateBackup(std::string_view body);
StatusOr<backup::RestoreOptions> ParseRestoreBackup(std::string_view body);

// Qdrant's request to restore ("recover") a collection from a snapshot.
struct RecoverSnapshotRequest {
  std::string location;  // A URL or path. Only its last component, the snapshot's name, is used.
  std::string checksum;  // The expected SHA-256 of the snapshot, or empty to skip the check.
};
StatusOr<RecoverSnapshotRequest> ParseRecoverSnapshot(std::string_view body);
// In Qdrant, `priority` selects whether the snapshot or the existing replicas win if their data
// differs. Vectron always overwrites all replicas with the snapshot, so this returns UNSUPPORTED
// unless `priority` is "snapshot".
Status CheckSnapshotPriority(std::string_view priority);

std::string WriteBackupJob(const backup::JobInfo& job);
std::string WriteBackupInfo(const backup::BackupInfo& info);
std::string WriteDroppedCollections(const cluster::ClusterStatus& status);
std::string WriteSnapshotDescription(const backup::SnapshotInfo& info);

}  // namespace vectron::api::rest
