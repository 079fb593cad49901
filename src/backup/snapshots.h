#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "backup/backup_service.h"
#include "base/clock.h"

// Qdrant's collection snapshots, for the REST and gRPC front ends. A snapshot is a backup of one
// collection in the default backup target, with the label "snapshot". These functions return the
// same errors as BackupService.

namespace vectron::backup {

struct SnapshotInfo {
  std::string name;
  int64_t created_at_ms = 0;
  uint64_t size_bytes = 0;  // The size of its archive.
  std::string checksum;     // The SHA-256 of its archive, in hex. Empty if it was not recorded.
};

BackupRef SnapshotRef(std::string name);
// Returns a unique name that starts with the UTC time and ends with ".`suffix`".
BackupRef NewSnapshotRef(const Clock& clock, std::string_view suffix);

// Queues a job, as BackupService::Create does. `collection` may be an alias.
StatusOr<JobInfo> CreateSnapshot(BackupService* backups, std::string collection, const Clock& clock,
                                 Callback<JobInfo> done);

// The next three functions do blocking I/O. `collection` must not be an alias.
StatusOr<SnapshotInfo> DescribeSnapshot(BackupService* backups, const BackupRef& ref);
StatusOr<std::vector<SnapshotInfo>> ListSnapshots(BackupService* backups,
                                                  const std::string& collection);
// Returns BACKUP_NOT_FOUND unless `name` is a snapshot of `collection`.
Status CheckSnapshotOf(BackupService* backups, const std::string& name,
                       const std::string& collection);

// Describes the attempt to queue a job of any kind, for the audit log.
std::string DescribeQueuedJob(const StatusOr<JobInfo>& job);

}  // namespace vectron::backup
