#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "backup/backup_service.h"
#include "base/runtime.h"

// Qdrant's collection snapshots, for the REST and gRPC front ends. A snapshot is a backup of one
// collection, not a Raft snapshot. It has the label "snapshot" and is stored in the default backup
// target (a storage location for backups). These functions return the same errors as BackupService.

namespace vectron::backup {

inline constexpr char kSnapshotLabel[] = "snapshot";
// The label of the temporary backup that holds an uploaded snapshot.
inline constexpr char kUploadLabel[] = "upload";

struct SnapshotInfo {
  std::string name;
  int64_t created_at_ms = 0;
  uint64_t size_bytes = 0;  // The size of the snapshot's archive file.
  std::string checksum;     // The SHA-256 of that file, in hex. Empty if it was not recorded.
};

// The collection that a request names. Its snapshots are those of the collection that has this name
// or alias now, and those of the collections that had it when their snapshots were made.
struct SnapshotOwner {
  std::string requested_name;
  std::string resolved_name;  // Differs if `requested_name` is an alias.
};

BackupRef SnapshotRef(std::string name);
// Returns a reference with a unique name of the form "<UTC time>-<random number>.<suffix>".
BackupRef NewSnapshotRef(Runtime* runtime, std::string_view suffix);

// Queues a job, as BackupService::Create does. `collection` may be an alias.
StatusOr<JobInfo> CreateSnapshot(BackupService* backups, std::string collection, Runtime* runtime,
                                 Callback<JobInfo> done);

// The next three functions do blocking I/O.
StatusOr<SnapshotInfo> DescribeSnapshot(BackupService* backups, const BackupRef& ref);
StatusOr<std::vector<SnapshotInfo>> ListSnapshots(BackupService* backups,
                                                  const SnapshotOwner& collection);
// Returns BACKUP_NOT_FOUND unless `name` is a snapshot of `collection`.
Status CheckSnapshotBelongsToCollection(BackupService* backups, const std::string& name,
                                        const SnapshotOwner& collection);

}  // namespace vectron::backup
