#include "backup/create_backup.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "backup/archive.h"

namespace vectron::backup {
namespace {

// Reads one file of a shard snapshot from the worker node that exported the snapshot, and reports
// the progress to the job.
class ExportedFile final : public ByteSource {
 public:
  ExportedFile(ShardTransfer* transfer, const BackupFile* file, FileProgress* progress)
      : transfer_(*transfer), file_(*file), progress_(*progress) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    if (used_bytes_ == chunk_.size()) {
      if (offset_ >= file_.size_bytes) return size_t{0};
      StatusOr<std::string> chunk = transfer_.Read(file_.path, offset_);
      has_failed_ = !chunk.ok();
      VECTRON_ASSIGN_OR_RETURN(chunk_, std::move(chunk));
      used_bytes_ = 0;
      offset_ += chunk_.size();
      VECTRON_RETURN_IF_ERROR(progress_.Reach(offset_));
    }
    const size_t count = chunk_.copy(buffer.data(), buffer.size(), used_bytes_);
    used_bytes_ += count;
    return count;
  }

  bool has_failed() const { return has_failed_; }

 private:
  ShardTransfer& transfer_;
  const BackupFile& file_;
  FileProgress& progress_;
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

// Returns the nodes that have the shard's data, always in the same order. Each replica has
// different files, so a backup can reuse the previous backup's files only if both come from the
// same replica. Different shards start with different nodes, to spread the work.
std::vector<NodeId> ExportingNodesOf(const cluster::ShardInfo& shard) {
  std::vector<NodeId> nodes;
  for (const cluster::ShardReplica& replica : shard.replicas) {
    if (replica.state != cluster::ReplicaState::kJoining) nodes.push_back(replica.node);
  }
  if (nodes.empty()) return nodes;
  std::sort(nodes.begin(), nodes.end());
  std::rotate(nodes.begin(),
              nodes.begin() + static_cast<ptrdiff_t>(shard.id.value() % nodes.size()), nodes.end());
  return nodes;
}

StatusOr<ShardExport> ExportFromAnyReplica(const ClusterAccess& cluster,
                                           const CollectionConfig& config,
                                           const cluster::ShardInfo& shard, Job* job) {
  Status error = MakeError(Reason::kUnavailable, "the shard has no replica with data");
  for (const NodeId node : ExportingNodesOf(shard)) {
    auto transfer = std::make_unique<ShardTransfer>(&cluster, job, node, shard.id);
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

// Uploads the shards of one backup. Not thread-safe.
class Uploader {
 public:
  Uploader(const ClusterAccess& cluster, CopyOptions options, Repository* repository,
           Repository::Writer* writer, Job* job)
      : cluster_(cluster),
        repository_(*repository),
        writer_(*writer),
        job_(*job),
        copier_(&cluster, job, std::move(options)) {}

  // Uploads the shards that `collections` list, on all nodes at once. Fails only if CheckTarget
  // does.
  Status UploadShards(const std::vector<const cluster::CollectionInfo*>& collections) {
    std::vector<std::pair<const cluster::CollectionInfo*, uint64_t>> shards;
    std::vector<NodeId> nodes;
    for (const cluster::CollectionInfo* info : collections) {
      for (const cluster::ShardInfo& shard : info->shards) {
        const std::vector<NodeId> candidates = ExportingNodesOf(shard);
        shards.emplace_back(info, shard.range.first);
        nodes.push_back(candidates.empty() ? NodeId() : candidates.front());
      }
    }
    return copier_.ForEachShard(nodes, [&](size_t i) {
      const auto [info, hash] = shards[i];
      {
        MutexLock lock(mutex_);
        if (!failures_[info->id].ok()) return OkStatus();
      }
      StatusOr<std::optional<ShardBackup>> shard = UploadShard(*info, hash);
      {
        MutexLock lock(mutex_);
        failures_[info->id].Update(shard.status());
        if (shard.ok() && shard->has_value()) uploaded_[{info->id, hash}] = **std::move(shard);
      }
      return CheckTarget();
    });
  }

  // Call after UploadShards. Uploads what is missing because shards have split or merged meanwhile.
  StatusOr<CollectionBackup> FinishCollection(const cluster::CollectionInfo& info) {
    {
      MutexLock lock(mutex_);
      VECTRON_RETURN_IF_ERROR(failures_[info.id]);
    }
    CollectionBackup backup{
        {info.config, info.attributes}, info.payload_schema, info.aliases, {}, info.id};
    std::vector<ShardBackup>& shards = backup.shards;
    while (shards.empty() || shards.back().range.last != UINT64_MAX) {
      const uint64_t hash = shards.empty() ? 0 : shards.back().range.last + 1;
      std::optional<ShardBackup> shard = TakeUploaded(info.id, hash);
      if (!shard.has_value()) {
        VECTRON_ASSIGN_OR_RETURN(shard, UploadShard(info, hash));
      }
      if (shard.has_value()) {
        shards.push_back(*std::move(shard));
      } else {
        has_unused_shards_ = true;
        shards.pop_back();  // The shard has taken over some of the previous one's hashes.
      }
    }
    return backup;
  }

  // Returns the error if the target has failed, rather than a shard, or the job was cancelled.
  Status CheckTarget() const {
    VECTRON_RETURN_IF_ERROR(job_.CheckCancelled());
    MutexLock lock(mutex_);
    return target_error_;
  }

  bool has_unused_shards() const {
    MutexLock lock(mutex_);
    return has_unused_shards_ || !uploaded_.empty();
  }

 private:
  using Step = cluster::FileTransferRequest::Step;

  // Returns nullopt if no shard starts at `hash` any more.
  StatusOr<std::optional<ShardBackup>> UploadShard(const cluster::CollectionInfo& info,
                                                   uint64_t hash) {
    VECTRON_ASSIGN_OR_RETURN(const ShardExport exported, ExportShard(cluster_, info, hash, &job_));
    if (exported.range.first != hash) return std::optional<ShardBackup>();
    ShardBackup shard{exported.range, exported.snapshot.point_count, exported.snapshot.files};
    job_.Update([&](JobInfo& job) { job.total_bytes += shard.size_bytes(); });
    VECTRON_RETURN_IF_ERROR(BlameTarget(writer_.BeginShard(cluster_.cluster_id, info.id, shard)));
    VECTRON_RETURN_IF_ERROR(
        copier_.ForEachFile(shard.files, [&](const BackupFile& file, FileProgress* progress) {
          return UploadFile(exported.transfer.get(), file, progress);
        }));
    job_.Update([](JobInfo& job) {
      job.total_shard_count = std::max(job.total_shard_count, ++job.done_shard_count);
    });
    return std::optional(std::move(shard));
  }

  Status UploadFile(ShardTransfer* transfer, const BackupFile& file, FileProgress* progress) {
    const CancellationCheck check = [this] { return job_.CheckCancelled(); };
    const auto verify = [&] {
      return copier_.Copy(transfer, Step::kVerifyStored, file, progress,
                          [&] { return repository_.VerifyFile(file, check); });
    };
    VECTRON_ASSIGN_OR_RETURN(const bool is_stored, writer_.HasIntact(file, check, verify));
    if (is_stored) {
      job_.AddReused(file.size_bytes);
      return OkStatus();
    }
    VECTRON_RETURN_IF_ERROR(BlameTarget(writer_.lock().CheckLease()));
    const auto relay = [&] {
      ExportedFile source(transfer, &file, progress);
      const Status put = repository_.PutFile(file, &source);
      // CORRUPTION means that the bytes from the worker do not match their hash.
      return source.has_failed() || ReasonOf(put) == Reason::kCorruption ? put : BlameTarget(put);
    };
    return writer_.AddWith(
        file, [&] { return copier_.Copy(transfer, Step::kUpload, file, progress, relay); });
  }

  Status BlameTarget(Status status) {
    MutexLock lock(mutex_);
    target_error_.Update(status);
    return status;
  }

  std::optional<ShardBackup> TakeUploaded(CollectionId collection, uint64_t hash) {
    MutexLock lock(mutex_);
    auto entry = uploaded_.extract({collection, hash});
    return entry.empty() ? std::nullopt : std::optional(std::move(entry.mapped()));
  }

  const ClusterAccess& cluster_;
  Repository& repository_;
  Repository::Writer& writer_;
  Job& job_;
  ShardCopier copier_;
  bool has_unused_shards_ = false;
  mutable Mutex mutex_;
  // By the start of the shard's hash range.
  std::map<std::pair<CollectionId, uint64_t>, ShardBackup> uploaded_ ABSL_GUARDED_BY(mutex_);
  std::map<CollectionId, Status> failures_ ABSL_GUARDED_BY(mutex_);
  Status target_error_ ABSL_GUARDED_BY(mutex_);
};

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
                         Uploader* uploader, Job* job, Manifest* manifest, Status* first_failure) {
  std::vector<const cluster::CollectionInfo*> existing;
  for (const auto& entry : selected) {
    if (entry.second != nullptr) existing.push_back(entry.second);
  }
  job->SetPhase("uploading the shards");
  VECTRON_RETURN_IF_ERROR(uploader->UploadShards(existing));
  for (const auto& entry : selected) {
    const std::string& name = entry.first;
    StatusOr<CollectionBackup> backup = CollectionNotFound(name);
    if (entry.second != nullptr) backup = uploader->FinishCollection(*entry.second);
    VECTRON_RETURN_IF_ERROR(uploader->CheckTarget());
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
                    CopyOptions copy_options, Repository* repository, Job* job) {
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
  copy_options.target.lock_key = writer->lock().key();
  Uploader uploader(cluster, std::move(copy_options), repository, writer.get(), job);
  Status failure;
  const Status uploaded = BackUpCollections(selected, options, &uploader, job, &manifest, &failure);
  if (ReasonOf(uploaded) == Reason::kDiskFull) writer->DiscardUnfinished().IgnoreError();
  for (const std::string& warning : writer->warnings()) job->Warn(warning);
  VECTRON_RETURN_IF_ERROR(uploaded);
  if (manifest.collections.empty()) VECTRON_RETURN_IF_ERROR(failure);
  if (!selected.empty() && !manifest.has_points() && options.keep_count > 0) {
    job->Warn("the backup has no points, so it replaces no backup that has any");
  }
  // A collection that was left out may have uploaded some of its files, and so may a shard that was
  // then merged.
  if (manifest.collections.size() < selected.size() || uploader.has_unused_shards())
    repository->RequestGc();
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
