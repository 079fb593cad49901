#include "backup/reshard.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <set>
#include <utility>

#include "backup/streams.h"
#include "base/atomic_file.h"
#include "base/thread.h"
#include "gateway/gateway.h"
#include "shard/snapshot_store.h"
#include "storage/file.h"
#include "storage/files.h"

namespace vectron::backup {
namespace {

constexpr size_t kReshardBatchPointsMax = 1000;
constexpr size_t kReshardBatchBytesMax = 4 << 20;
constexpr size_t kReshardBatchIdsMax = 5000;
// Workers reject writes with OVERLOADED while their indexing lags. A rejected write is retried for
// up to kOverloadRetryWindow, with kOverloadRetryDelay between attempts.
constexpr std::chrono::minutes kOverloadRetryWindow{10};
constexpr std::chrono::milliseconds kOverloadRetryDelay{100};

// Writes the points and id sets (named sets of point ids) of shard snapshots to the collection
// `name`, one snapshot at a time.
class SnapshotLoader {
 public:
  SnapshotLoader(std::string name, const ClusterAccess* cluster, Job* job)
      : name_(std::move(name)), cluster_(*cluster), job_(*job) {}

  // Writes all points of `store`. Each point adds an equal share of source.size_bytes() to the
  // job's progress.
  Status LoadPoints(const shard::SnapshotStore& store, const ShardBackup& source) {
    const size_t bytes_max = std::min(kReshardBatchBytesMax, cluster_.limits.request_bytes_max / 2);
    const uint64_t progress_per_point =
        source.size_bytes() / std::max<uint64_t>(source.point_count, 1);
    std::vector<Point> batch;
    size_t batch_bytes = 0;
    uint64_t loaded_count = 0;
    const auto flush = [&]() -> Status {
      if (batch.empty()) return OkStatus();
      const size_t count = batch.size();
      loaded_count += count;
      batch_bytes = 0;
      VECTRON_RETURN_IF_ERROR(Write(UpsertPoints{std::exchange(batch, {})}));
      return job_.AddProgress(count * progress_per_point);
    };
    VECTRON_RETURN_IF_ERROR(store.ForEachPoint([&](Point point) {
      batch_bytes += point.payload.size();
      for (const NamedVector& vector : point.vectors) batch_bytes += ContentBytes(vector);
      batch.push_back(std::move(point));
      return batch.size() < kReshardBatchPointsMax && batch_bytes < bytes_max ? OkStatus()
                                                                              : flush();
    }));
    VECTRON_RETURN_IF_ERROR(flush());
    VECTRON_RETURN_IF_ERROR(source.CheckPointCount(loaded_count));
    return job_.AddProgress(source.size_bytes() - loaded_count * progress_per_point);
  }

  Status LoadIdSets(const shard::SnapshotStore& store) {
    std::string set;
    std::vector<PointId> batch;
    const auto flush = [&]() -> Status {
      if (batch.empty()) return OkStatus();
      return Write(ChangeIdSet{set, ChangeIdSet::Kind::kAdd, std::exchange(batch, {})});
    };
    VECTRON_RETURN_IF_ERROR(store.ForEachIdSet(
        [&](const std::string& name) -> Status {
          VECTRON_RETURN_IF_ERROR(flush());
          set = name;
          if (!created_sets_.insert(name).second) return OkStatus();
          return Write(ChangeIdSet{name, ChangeIdSet::Kind::kReplace});
        },
        [&](PointId id) {
          batch.push_back(std::move(id));
          return batch.size() < kReshardBatchIdsMax ? OkStatus() : flush();
        }));
    return flush();
  }

 private:
  // Retries on OVERLOADED, but only if the outcome of the failed attempt is known. An attempt with
  // an unknown outcome may still be in flight. It could be applied after the restored collection
  // has become visible to clients, and overwrite a client's write.
  Status Write(const WriteOp& op) {
    const Deadline retry_until = cluster_.runtime->Now() + kOverloadRetryWindow;
    while (true) {
      const auto result = job_.Await<gateway::MergedWriteResult>(
          [&](auto done) { cluster_.gateway->Write(name_, op, {}, std::move(done)); });
      const Status status = result.ok() ? result->status : result.status();
      const bool may_retry =
          ReasonOf(status) == Reason::kOverloaded && (!result.ok() || result->unknown.empty());
      if (!may_retry || cluster_.runtime->Now() >= retry_until) return status;
      VECTRON_RETURN_IF_ERROR(job_.Sleep(kOverloadRetryDelay));
    }
  }

  const std::string name_;
  const ClusterAccess& cluster_;
  Job& job_;
  std::set<std::string> created_sets_;
};

Status DownloadStore(const ShardBackup& shard, const ClusterAccess& cluster, Repository* repository,
                     Job* job) {
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(cluster.scratch_dir));
  for (const BackupFile& file : shard.files) {
    if (!shard::SnapshotStore::NeedsFile(file.path)) continue;
    const std::filesystem::path path = cluster.scratch_dir + "/" + file.path;
    VECTRON_RETURN_IF_ERROR(MakeDirectories(path.parent_path()));
    VECTRON_RETURN_IF_ERROR(storage::RequireFreeSpace(
        cluster.scratch_dir, file.size_bytes + cluster.disk_reserve_bytes));
    VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<ByteSource> source, repository->OpenFile(file));
    VECTRON_ASSIGN_OR_RETURN(const storage::File copy, storage::File::OpenForWriting(path));
    VECTRON_RETURN_IF_ERROR(
        ForEachChunk(source.get(), [&](uint64_t offset, std::string_view chunk) -> Status {
          VECTRON_RETURN_IF_ERROR(job->CheckCancelled());
          return copy.WriteAt(offset, chunk);
        }));
  }
  return OkStatus();
}

Status LoadAllShards(const CollectionBackup& backup, const std::string& name,
                     const ClusterAccess& cluster, Repository* repository, Job* job) {
  storage::SharedResources::Options options;
  options.block_cache_bytes = 8 << 20;
  options.open_files_max = 64;
  // RocksDB's background thread pool is shared by the whole process. Use the same thread count as
  // this node's shard replicas do, so that the pool is not resized.
  options.background_thread_count = std::max(1, UsableCores() / 2);
  const auto resources = std::make_shared<storage::SharedResources>(options);
  const CollectionConfig& config = backup.settings.config;
  SnapshotLoader loader(name, &cluster, job);
  for (size_t i = 0; i < backup.shards.size(); ++i) {
    const ShardBackup& source = backup.shards[i];
    const std::string shard_label =
        fmt::format("shard {} of {} of '{}'", i + 1, backup.shards.size(), config.name);
    job->SetPhase("downloading " + shard_label);
    VECTRON_RETURN_IF_ERROR(DownloadStore(source, cluster, repository, job));
    job->SetPhase("writing the points of " + shard_label);
    VECTRON_ASSIGN_OR_RETURN(
        const std::unique_ptr<shard::SnapshotStore> store,
        shard::SnapshotStore::Open(cluster.scratch_dir, {config.vectors, source.range}, resources));
    VECTRON_RETURN_IF_ERROR(loader.LoadPoints(*store, source));
    VECTRON_RETURN_IF_ERROR(loader.LoadIdSets(*store));
    job->Update([](JobInfo& info) { ++info.done_shard_count; });
  }
  return OkStatus();
}

}  // namespace

Status Reshard(const CollectionBackup& backup, const std::string& name,
               const ClusterAccess& cluster, Repository* repository, Job* job) {
  Status status = LoadAllShards(backup, name, cluster, repository, job);
  status.Update(storage::RemoveTree(cluster.scratch_dir));
  return status;
}

}  // namespace vectron::backup
