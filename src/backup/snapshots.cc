#include "backup/snapshots.h"

#include <absl/algorithm/container.h>
#include <absl/time/time.h>
#include <fmt/format.h>

#include <utility>

#include "backup/archive.h"

namespace vectron::backup {
namespace {

bool IsSnapshotOf(const BackupInfo& info, const SnapshotOwner& owner) {
  if (info.label != kSnapshotLabel || info.collections.size() != 1) return false;
  const BackupInfo::Collection& collection = info.collections[0];
  return collection.name == owner.resolved_name || collection.name == owner.requested_name ||
         absl::c_linear_search(collection.aliases, owner.requested_name);
}

}  // namespace

BackupRef SnapshotRef(std::string name) { return {kDefaultTarget, std::move(name)}; }

BackupRef NewSnapshotRef(Runtime* runtime, std::string_view suffix) {
  const std::string time = absl::FormatTime(
      "%Y-%m-%d-%H-%M-%S", absl::FromUnixMillis(runtime->WallTimeMs()), absl::UTCTimeZone());
  return SnapshotRef(fmt::format("{}-{:016x}.{}", time, runtime->NewSeed(), suffix));
}

StatusOr<JobInfo> CreateSnapshot(BackupService* backups, std::string collection, Runtime* runtime,
                                 Callback<JobInfo> done) {
  return backups->Create({.backup = NewSnapshotRef(runtime, kSnapshotLabel),
                          .collections = {std::move(collection)},
                          .label = kSnapshotLabel,
                          .compute_archive_hash = true},
                         std::move(done));
}

StatusOr<SnapshotInfo> DescribeSnapshot(BackupService* backups, const BackupRef& ref) {
  VECTRON_ASSIGN_OR_RETURN(const Manifest manifest, backups->ReadManifest(ref));
  return SnapshotInfo{ref.name, manifest.created_at_ms, ArchiveBytes(manifest),
                      manifest.archive_sha256};
}

StatusOr<std::vector<SnapshotInfo>> ListSnapshots(BackupService* backups,
                                                  const SnapshotOwner& collection) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<BackupInfo> infos, backups->List(kDefaultTarget));
  std::vector<SnapshotInfo> snapshots;
  for (const BackupInfo& info : infos) {
    if (!IsSnapshotOf(info, collection)) continue;
    StatusOr<SnapshotInfo> snapshot = DescribeSnapshot(backups, info.backup);
    // The snapshot may have been deleted since it was listed.
    if (ReasonOf(snapshot.status()) == Reason::kBackupNotFound) continue;
    VECTRON_RETURN_IF_ERROR(snapshot.status());
    snapshots.push_back(*std::move(snapshot));
  }
  return snapshots;
}

Status CheckSnapshotBelongsToCollection(BackupService* backups, const std::string& name,
                                        const SnapshotOwner& collection) {
  VECTRON_ASSIGN_OR_RETURN(const BackupInfo info, backups->Describe(SnapshotRef(name)));
  VECTRON_RETURN_IF_ERROR(info.error);
  if (IsSnapshotOf(info, collection)) return OkStatus();
  return MakeError(Reason::kBackupNotFound, fmt::format("collection '{}' has no snapshot '{}'",
                                                        collection.requested_name, name));
}

}  // namespace vectron::backup
