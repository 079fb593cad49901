#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <vector>

#include "backup/cluster_access.h"
#include "backup/job.h"
#include "backup/manifest.h"
#include "base/mutex.h"

namespace vectron::backup {

struct CopyOptions {
  cluster::TargetRef target = {};  // If it has no name, all files are relayed.
  // Whether every node should be able to access the target, as for a bucket. The job then warns
  // about one that cannot.
  bool is_target_shared = false;
  int relay_count_max = 1;  // The files that this node relays at a time.
};

// Adds the copying of one file to the progress of a job, once, however often it is attempted. Not
// thread-safe.
class FileProgress {
 public:
  FileProgress(Job* job, const BackupFile& file) : job_(*job), size_bytes_(file.size_bytes) {}

  // Reports that the first `bytes` are done. Returns Job::CheckCancelled.
  Status Reach(uint64_t bytes);

 private:
  Job& job_;
  const uint64_t size_bytes_;
  uint64_t done_bytes_ = 0;
};

// Copies the shards of one job between their workers and its target. The nodes work in parallel,
// each on several files of one shard. A worker accesses the target itself if it can. Otherwise this
// node *relays* the bytes. Thread-safe.
class ShardCopier {
 public:
  // `cluster` and `job` must outlive the copier.
  ShardCopier(const ClusterAccess* cluster, Job* job, CopyOptions options);

  // Calls `copy` with each position in `nodes`, which has the node of each shard. Returns the first
  // error, after which the other calls stop before their next file.
  Status ForEachShard(const std::vector<NodeId>& nodes, const std::function<Status(size_t)>& copy);
  // Calls `copy` for each file of a shard, until one call fails. The file then counts as done.
  Status ForEachFile(std::span<const BackupFile> files,
                     const std::function<Status(const BackupFile&, FileProgress*)>& copy);
  // Has the worker perform `step`, which is kVerifyStored, kUpload or kDownload. If it cannot,
  // calls `relay` to do the same through this node, and returns that result.
  Status Copy(ShardTransfer* transfer, cluster::FileTransferRequest::Step step,
              const BackupFile& file, FileProgress* progress, const std::function<Status()>& relay);

 private:
  // Calls `call` with 0 to `count` - 1 on some threads, until one call fails. Returns that error.
  Status ForEachInParallel(size_t count, size_t thread_count_max,
                           const std::function<Status(size_t)>& call) const;
  Status Relay(const std::function<Status()>& relay);
  bool IsRelayed(NodeId node) const;
  Status failure() const;

  const ClusterAccess& cluster_;
  Job& job_;
  const CopyOptions options_;
  const bool has_direct_transfers_;
  mutable Mutex mutex_;
  CondVar relay_ended_;
  int relay_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::set<NodeId> relayed_nodes_ ABSL_GUARDED_BY(mutex_);
  Status failure_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::backup
