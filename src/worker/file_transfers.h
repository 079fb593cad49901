#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "base/callback.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "storage/shared_resources.h"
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
// `idle_timeout`, or else at the next startup.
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
    int running_count = 0;  // Requests of this transfer that are executing.
    bool is_ended = false;
    std::shared_ptr<shard::CloneSeed> seed;  // Between kBeginSeed and kFinishSeed.
  };
  // The immutable files of an export, by their name, size and time of modification.
  using HashedFiles = std::map<std::string, ShardFile>;

  void Submit(const std::shared_ptr<Call>& call);
  // Calls Execute, tracks the transfer in `transfers_`, and removes finished transfers.
  Status Run(const cluster::FileTransferRequest& request, cluster::FileTransferResponse* response);
  Status Execute(const cluster::FileTransferRequest& request,
                 cluster::FileTransferResponse* response);
  Status Export(const cluster::FileTransferRequest& request,
                cluster::FileTransferResponse* response);
  StatusOr<ShardFile> HashFile(const cluster::FileTransferRequest& request, std::string path) const;
  Status Read(const cluster::FileTransferRequest& request, std::string* data) const;
  Status Write(const cluster::FileTransferRequest& request) const;
  Status Import(const cluster::FileTransferRequest& request,
                cluster::FileTransferResponse* response);
  Status BeginSeed(const cluster::FileTransferRequest& request);
  Status FinishSeed(const cluster::FileTransferRequest& request,
                    cluster::FileTransferResponse* response);
  void RemoveFinished();

  Status CheckActive(const cluster::FileTransferRequest& request) const;
  StatusOr<HostedShardPtr> FindShard(ShardId shard) const;
  std::string DirOf(uint64_t transfer) const;

  const Options options_;
  const Environment environment_;
  std::atomic<bool> stopping_{false};
  Mutex mutex_;
  std::map<uint64_t, Transfer> transfers_ ABSL_GUARDED_BY(mutex_);
  // Of each shard's last export. The next one reads only the other files.
  std::map<ShardId, HashedFiles> hashed_files_ ABSL_GUARDED_BY(mutex_);
  ThreadPool pool_;  // Declared last because its tasks use the other members.
};

}  // namespace vectron::worker
