#include "backup/create_backup.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <utility>

#include "backup/archive.h"

namespace vectron::backup {
namespace {

// Reads one file of a shard snapshot from the worker node that exported the snapshot, and reports
// the progress to the job.
class ExportedFile final : public ByteSource {
 public:
  ExportedFile(ShardTransfer* transfer, const BackupFile* file, Job* job)
      : transfer_(*transfer), file_(*file), job_(*job) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    if (used_bytes_ == chunk_.size()) {
      if (offset_ >= file_.size_bytes) return size_t{0};
      StatusOr<std::string> chunk = transfer_.Read(file_.path, offset_);
      has_failed_ = !chunk.ok();
      VECTRON_ASSIGN_OR_RETURN(chunk_, std::move(chunk));
      used_bytes_ = 0;
      offset_ += chunk_.size();
      VECTRON_RETURN_IF_ERROR(job_.AddProgress(chunk_.size()));
    }
    const size_t count = chunk_.copy(buffer.data(), buffer.size(), used_bytes_);
    used_bytes_ += count;
    return count;
  }

  bool has_failed() const { return has_failed_; }

 private:
  ShardTransfer& transfer_;
  const BackupFile& file_;
  Job& job_;
  uint64_t offset_ = 0;  // File offset of the next chunk.
  std::string chunk_;
  size_t used_bytes_ = 0;
  bool has_failed_ = false;
};

struct ShardExport {
  std::unique_ptr<ShardTransfer> transfer;
  cluster::FileTransferResponse snapshot;
  HashRange range;
};

// Always tries the replicas in the same order. Each replica has different files, so a backup can
// reuse the previous backup's files only if both come from the same replica.
StatusOr<ShardExport> ExportFromAnyReplica(const ClusterAccess& cluster,
                                           const CollectionConfig& config,
                                           const cluster::ShardInfo& shard, Job* job) {
  Status error = MakeError(Reason::kUnavailable, "the shard has no replica with data");
  for (const cluster::ShardReplica& replica : shard.replicas) {
    if (replica.state == cluster::ReplicaState::kJoining) continue;
    auto transfer = std::make_unique<ShardTransfer>(&cluster, job, replica.node, shard.id);
    StatusOr<cluster::FileTransferResponse> snapshot = transfer->Export(config);
    if (snapshot.ok()) return ShardExport{std::move(transfer), *std::move(snapshot), shard.range};
    error = snapshot.status();
  }
  return error;
}

// Fails if a vector field was added, removed or given another model. Shard snapshots from before
// and after such a change could not be restored together.
Status CheckVectorFieldsUnchanged(const ClusterAccess& cluster, const cluster::CollectionInfo& info,
                                  Job* job) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster.ReadMap(job));
  const cluster::CollectionInfo* const current = map->FindSame(info.config.name, info.id);
  if (current == nullptr) return OkStatus();
  const std::vector<VectorConfig>& before = info.config.vectors;
  const std::vector<VectorConfig>& now = current->config.vectors;
  const auto is_same = [](const VectorConfig& a, const VectorConfig& b) {
    return IsSameVectorSpace(a, b) && a.added_version == b.added_version;
  };
  if (std::equal(before.begin(), before.end(), now.begin(), now.end(), is_same)) return OkStatus();
  return MakeError(
      Reason::kUnavailable,
      fmt::format("the vector fields of collection '{}' changed during the backup; retry it",
                  info.config.name));
}

// Exports the shard that now has `hash`. Returns COLLECTION_NOT_FOUND if the collection has been
// dropped.
StatusOr<ShardExport> ExportShard(const ClusterAccess& cluster,
                                  const cluster::CollectionInfo& collection, uint64_t hash,
                                  Job* job) {
  const TransferBackoff backoff(cluster.runtime, job);
  while (true) {
    VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster.ReadMap(job));
    const auto* const current = map->FindSame(collection.config.name, collection.id);
    if (current == nullptr) return CollectionNotFound(collection.config.name);
    const std::vector<cluster::ShardInfo>& shards = current->shards;
    const auto shard = std::partition_point(
        shards.begin(), shards.end(), [hash](const auto& info) { return info.range.last < hash; });
    StatusOr<ShardExport> exported = ExportFromAnyReplica(cluster, collection.config, *shard, job);
    VECTRON_RETURN_IF_ERROR(CheckVectorFieldsUnchanged(cluster, collection, job));
    if (exported.ok()) return exported;
    VECTRON_RETURN_IF_ERROR(backoff.BackOffOrFail(exported.status()));
  }
}

// Sets `*target_error` if the failure is the target's rather than the shard's.
Status UploadShard(const ShardExport& exported, Repository::Writer* writer, Job* job,
                   Status* target_error) {
  const std::vector<BackupFile>& files = exported.snapshot.files;
  job->Update([&](JobInfo& info) {
    for (const BackupFile& file : files) info.total_bytes += file.size_bytes;
  });
  for (const BackupFile& file : files) {
    VECTRON_ASSIGN_OR_RETURN(const bool is_stored,
                             writer->HasIntact(file, [job] { return job->CheckCancelled(); }));
    if (is_stored) {
      VECTRON_RETURN_IF_ERROR(job->AddProgress(file.size_bytes));
      job->Update([&](JobInfo& info) { info.reused_bytes += file.size_bytes; });
      continue;
    }
    ExportedFile source(exported.transfer.get(), &file, job);
    const Status added = writer->Add(file, &source);
    // CORRUPTION means that the bytes from the worker do not match their hash.
    if (!source.has_failed() && ReasonOf(added) != Reason::kCorruption) *target_error = added;
    VECTRON_RETURN_IF_ERROR(added);
  }
  job->Update([](JobInfo& info) {
    info.total_shard_count = std::max(info.total_shard_count, ++info.done_shard_count);
  });
  return OkStatus();
}

StatusOr<CollectionBackup> BackUpCollection(const ClusterAccess& cluster,
                                            const cluster::CollectionInfo& info,
                                            Repository::Writer* writer, Job* job,
                                            Status* target_error) {
  CollectionBackup backup{
      {info.config, info.attributes}, info.payload_schema, info.aliases, {}, info.id};
  // Go by hash, because shards may split and merge meanwhile.
  std::vector<ShardBackup>& shards = backup.shards;
  while (shards.empty() || shards.back().range.last != UINT64_MAX) {
    const uint64_t hash = shards.empty() ? 0 : shards.back().range.last + 1;
    const std::string shard_label =
        fmt::format("shard {} of {} of '{}'", shards.size() + 1,
                    std::max(info.shards.size(), shards.size() + 1), info.config.name);
    job->SetPhase("taking a snapshot of " + shard_label);
    VECTRON_ASSIGN_OR_RETURN(const ShardExport exported, ExportShard(cluster, info, hash, job));
    if (exported.range.first != hash) {
      shards.pop_back();  // The shard has taken over some of the previous one's hashes.
      continue;
    }
    job->SetPhase("uploading " + shard_label);
    VECTRON_RETURN_IF_ERROR(UploadShard(exported, writer, job, target_error));
    shards.push_back({exported.range, exported.snapshot.point_count, exported.snapshot.files});
  }
  return backup;
}

using CollectionsByName = std::map<std::string, const cluster::CollectionInfo*>;

// Resolves names and aliases. An empty list selects all collections. An unknown name maps to null.
CollectionsByName SelectCollections(const cluster::ClusterMap& map,
                                    const std::vector<std::string>& names) {
  CollectionsByName all;
  CollectionsByName aliases;
  for (const auto& [name, info] : map.collections) {
    if (IsStagingName(name)) continue;
    all[name] = &info;
    for (const std::string& alias : info.aliases) aliases[alias] = &info;
  }
  if (names.empty()) return all;
  all.merge(aliases);
  CollectionsByName selected;
  for (const std::string& name : names) {
    const auto found = all.find(name);
    const cluster::CollectionInfo* const info = found == all.end() ? nullptr : found->second;
    selected[info == nullptr ? name : info->config.name] = info;
  }
  return selected;
}

// Adds each collection to `manifest`, as backed up or as missing. Sets `*first_failure` to the
// reason why the first missing one is missing. Fails if the target does, or the job is cancelled.
Status BackUpCollections(const CollectionsByName& selected, const CreateOptions& options,
                         const ClusterAccess& cluster, Repository::Writer* writer, Job* job,
                         Manifest* manifest, Status* first_failure) {
  for (const auto& entry : selected) {
    const std::string& name = entry.first;
    Status target_error;
    StatusOr<CollectionBackup> backup = CollectionNotFound(name);
    if (entry.second != nullptr)
      backup = BackUpCollection(cluster, *entry.second, writer, job, &target_error);
    VECTRON_RETURN_IF_ERROR(job->CheckCancelled());
    VECTRON_RETURN_IF_ERROR(target_error);
    if (backup.ok()) {
      manifest->collections.push_back(*std::move(backup));
      job->Update([&](JobInfo& info) { info.collections.push_back(name); });
    } else if (options.collections.empty() &&
               ReasonOf(backup.status()) == Reason::kCollectionNotFound) {
      job->Warn(fmt::format("collection '{}' was dropped during the backup", name));
    } else {
      const Status failure = Annotate(backup.status(), fmt::format("collection '{}'", name));
      if (!first_failure->ok()) job->Warn(std::string(failure.message()));
      first_failure->Update(failure);
      manifest->missing_collections.push_back(name);
    }
  }
  return OkStatus();
}

}  // namespace

Status CreateBackup(const CreateOptions& options, const ClusterAccess& cluster,
                    Repository* repository, Job* job) {
  Manifest manifest{0, options.label, {}, "", cluster.cluster_id};
  for (const int64_t time_ms : cluster.ClockCorrectionsMs())
    manifest.clock_corrected_at_ms = time_ms;
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster.ReadMap(job));
  const CollectionsByName selected = SelectCollections(*map, options.collections);
  if (selected.empty()) job->Warn("the cluster has no collections, so the backup is empty");
  job->Update([&](JobInfo& info) {
    for (const auto& entry : selected) {
      if (entry.second != nullptr)
        info.total_shard_count += static_cast<uint32_t>(entry.second->shards.size());
    }
  });
  if (options.api_keys) {
    for (const auto& [hash, key] : map->api_keys) manifest.api_keys.push_back(key);
  }
  job->SetPhase("locking the target");
  VECTRON_ASSIGN_OR_RETURN(
      const std::unique_ptr<Repository::Writer> writer,
      repository->BeginWrite(options.backup.name, [job] { return job->CheckCancelled(); }));
  manifest.created_at_ms = writer->started_at_ms();
  Status failure;
  const Status uploaded =
      BackUpCollections(selected, options, cluster, writer.get(), job, &manifest, &failure);
  for (const std::string& warning : writer->warnings()) job->Warn(warning);
  VECTRON_RETURN_IF_ERROR(uploaded);
  if (manifest.collections.empty()) VECTRON_RETURN_IF_ERROR(failure);
  if (!selected.empty() && !manifest.has_points() && options.keep_count > 0) {
    job->Warn("the backup has no points, so it replaces no backup that has any");
  }
  // A collection that was left out may have uploaded some of its files.
  if (manifest.collections.size() < selected.size()) repository->RequestGc();
  if (options.compute_archive_hash) {
    job->SetPhase("computing the checksum");
    const auto open = [repository](const BackupFile& file) { return repository->OpenFile(file); };
    const auto check = [job] { return job->CheckCancelled(); };
    VECTRON_ASSIGN_OR_RETURN(manifest.archive_sha256, HashArchive(manifest, open, check));
  }
  job->SetPhase("writing the manifest");
  VECTRON_RETURN_IF_ERROR(job->CheckCancelled());
  VECTRON_RETURN_IF_ERROR(writer->Commit(manifest));
  if (failure.ok()) return OkStatus();
  return Annotate(failure,
                  fmt::format("backup '{}' was stored with only {} of {} collections",
                              options.backup.name, manifest.collections.size(), selected.size()));
}

}  // namespace vectron::backup
