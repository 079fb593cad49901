#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/callback.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "storage/shared_resources.h"
#include "worker/received_files.h"
#include "worker/request_tracker.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"

namespace vectron::shard {
class CloneSeed;
}

namespace vectron::worker {

// Serves WorkerApi::TransferFiles: exports snapshots of replicas for backups, imports them for
// restores (ADR 61), and writes the seeds of clones (ADR 108). Each transfer has a temporary
// directory. The directory is removed when the transfer ends, fails or has been idle for
// `idle_timeout`, or else at the next startup. ReceivedFiles keeps the files of an interrupted
// import for longer.
//
// Thread-safe. The work runs on low-priority threads of its own.
class FileTransfers {
 public:
  struct Options {
    std::string dir;  // On the replicas' file system, so that files can be hard-linked.
    uint64_t disk_reserve_bytes = 0;  // Disk space that transfers must leave free.
    std::chrono::milliseconds idle_timeout{300'000};
  };
  // Raw pointers are not owned.
  struct Environment {
    Runtime* runtime = nullptr;
    consensus::Host* host = nullptr;
    const ShardTable* table = nullptr;
    ShardLifecycle* lifecycle = nullptr;
    std::shared_ptr<storage::SharedResources> resources;
    std::shared_ptr<RequestTracker> tracker;
    cluster::TargetAccess* targets = nullptr;  // May be null.
  };

  FileTransfers(Options options, Environment environment);

  // Removes transfer files left over from before a restart.
  Status Start();
  void Serve(cluster::FileTransferRequest request, Callback<cluster::FileTransferResponse> done);
  // Schedules the removal of idle transfers. Call about once a second.
  void Tick();
  // Aborts the work in progress and waits for it.
  void Stop();

 private:
  struct Call;
  struct Transfer {
    TimePoint last_used;
    ShardId shard;
    std::vector<const Call*> running;  // Its steps that are executing.
    bool is_ended = false;
    std::shared_ptr<shard::CloneSeed> seed;  // Between kBeginSeed and kFinishSeed.
  };
  // The immutable files of an export, by their name, size and time of modification.
  using HashedFiles = std::map<std::string, ShardFile>;

  cluster::FileTransferResponse GetProgress(const cluster::FileTransferRequest& request);
  void Submit(const std::shared_ptr<Call>& call);
  // Calls Execute, tracks the transfer in `transfers_`, and removes finished transfers.
  Status Run(Call* call, cluster::FileTransferResponse* response);
  Status Execute(Call* call, cluster::FileTransferResponse* response);
  Status Export(Call* call, cluster::FileTransferResponse* response);
  StatusOr<ShardFile> HashFile(Call* call, std::string path);
  Status Read(const cluster::FileTransferRequest& request, std::string* data) const;
  Status BeginImport(const cluster::FileTransferRequest& request,
                     cluster::FileTransferResponse* response);
  Status Write(const cluster::FileTransferRequest& request);
  Status AccessTarget(Call* call);
  Status Import(Call* call, cluster::FileTransferResponse* response);
  // Returns the shard to import into, once it is open and knows its payload indexes.
  StatusOr<HostedShardPtr> AwaitStagedShard(Call* call);
  Status BeginSeed(const cluster::FileTransferRequest& request);
  Status FinishSeed(const cluster::FileTransferRequest& request,
                    cluster::FileTransferResponse* response);
  void RemoveFinished();
  // Whether an import into this shard may still happen.
  bool MayBeImported(ShardId shard) const;

  // Records that the step has advanced, and returns an error if it should stop.
  Status Advance(Call* call);
  StatusOr<HostedShardPtr> FindShard(ShardId shard) const;
  std::string DirOf(uint64_t transfer) const;

  const Options options_;
  const Environment environment_;
  std::atomic<bool> stopping_{false};
  std::atomic<uint64_t> progress_{0};  // Of all steps.
  ReceivedFiles received_;
  Mutex mutex_;
  std::map<uint64_t, Transfer> transfers_ ABSL_GUARDED_BY(mutex_);
  // Of each shard's last export. The next one reads only the other files.
  std::map<ShardId, HashedFiles> hashed_files_ ABSL_GUARDED_BY(mutex_);
  // Declared last because their tasks use the other members.
  ThreadPool pool_;
  ThreadPool target_pool_;  // For the steps that access a backup target.
};

}  // namespace vectron::worker
