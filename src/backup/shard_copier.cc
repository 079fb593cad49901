#include "backup/shard_copier.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/logging.h"

namespace vectron::backup {
namespace {

// Each file that is being copied has a thread on this node, which mostly waits.
constexpr size_t kParallelNodesMax = 32;
constexpr size_t kParallelFilesMax = 4;

}  // namespace

Status FileProgress::Reach(uint64_t bytes) {
  bytes = std::clamp(bytes, done_bytes_, size_bytes_);
  return job_.AddProgress(bytes - std::exchange(done_bytes_, bytes));
}

ShardCopier::ShardCopier(const ClusterAccess* cluster, Job* job, CopyOptions options)
    : cluster_(*cluster),
      job_(*job),
      options_(std::move(options)),
      has_direct_transfers_(cluster->HasDirectTransfers()) {}

Status ShardCopier::ForEachShard(const std::vector<NodeId>& nodes,
                                 const std::function<Status(size_t)>& copy) {
  std::map<NodeId, std::vector<size_t>> by_node;
  for (size_t i = 0; i < nodes.size(); ++i) by_node[nodes[i]].push_back(i);
  std::vector<std::vector<size_t>> queues;
  for (auto& [node, shards] : by_node) queues.push_back(std::move(shards));
  // An old worker would discard a transfer that waits for its turn to be relayed.
  const size_t thread_count = has_direct_transfers_ ? kParallelNodesMax : 1;
  return ForEachInParallel(queues.size(), thread_count, [&](size_t queue) {
    for (const size_t shard : queues[queue]) {
      const Status copied = copy(shard);
      MutexLock lock(mutex_);
      failure_.Update(copied);
      VECTRON_RETURN_IF_ERROR(failure_);
    }
    return OkStatus();
  });
}

Status ShardCopier::ForEachFile(
    std::span<const BackupFile> files,
    const std::function<Status(const BackupFile&, FileProgress*)>& copy) {
  // With the largest first, the streams end at about the same time.
  std::vector<BackupFile> by_size(files.begin(), files.end());
  std::stable_sort(by_size.begin(), by_size.end(),
                   [](const auto& a, const auto& b) { return a.size_bytes > b.size_bytes; });
  return ForEachInParallel(by_size.size(), kParallelFilesMax, [&](size_t i) -> Status {
    VECTRON_RETURN_IF_ERROR(failure());
    FileProgress progress(&job_, by_size[i]);
    VECTRON_RETURN_IF_ERROR(copy(by_size[i], &progress));
    return progress.Reach(by_size[i].size_bytes);
  });
}

Status ShardCopier::Copy(ShardTransfer* transfer, cluster::FileTransferRequest::Step step,
                         const BackupFile& file, FileProgress* progress,
                         const std::function<Status()>& relay) {
  const NodeId node = transfer->node();
  if (IsRelayed(node)) return Relay(relay);
  Status direct = transfer->AccessTarget(step, options_.target, file, [progress](uint64_t bytes) {
    progress->Reach(bytes).IgnoreError();
  });
  const Reason reason = ReasonOf(direct);
  if (direct.ok() || reason == Reason::kCancelled || reason == Reason::kDeadlineExceeded)
    return direct;
  // If this fails too, the fault is not in the worker's access to the target.
  VECTRON_RETURN_IF_ERROR(Relay(relay));
  {
    MutexLock lock(mutex_);
    if (!relayed_nodes_.insert(node).second) return OkStatus();
  }
  const std::string message =
      fmt::format("relaying the files of node {}, which cannot use the target itself: {}",
                  node.value(), std::string(direct.message()));
  if (options_.is_target_shared) {
    job_.Warn(message);
  } else {
    VECTRON_LOG_INFO("backup: {}", message);
  }
  return OkStatus();
}

Status ShardCopier::ForEachInParallel(size_t count, size_t thread_count_max,
                                      const std::function<Status(size_t)>& call) const {
  Mutex mutex;
  size_t next = 0;
  Status first_error;
  const auto work = [&] {
    for (Status status;;) {
      size_t i = 0;
      {
        MutexLock lock(mutex);
        first_error.Update(status);
        if (!first_error.ok() || next == count) return;
        i = next++;
      }
      status = call(i);
    }
  };
  std::vector<Thread> threads;
  for (size_t i = 1; i < std::min(count, thread_count_max); ++i)
    threads.push_back(
        cluster_.runtime->StartThread("backup-copy", ThreadPriority::kBackground, work));
  work();
  for (Thread& thread : threads) thread.Join();
  return first_error;
}

Status ShardCopier::Relay(const std::function<Status()>& relay) {
  {
    MutexLock lock(mutex_);
    while (relay_count_ >= options_.relay_count_max) relay_ended_.Wait(mutex_);
    ++relay_count_;
  }
  Status status = job_.CheckCancelled();
  if (status.ok()) status = relay();
  MutexLock lock(mutex_);
  --relay_count_;
  relay_ended_.NotifyOne();
  return status;
}

bool ShardCopier::IsRelayed(NodeId node) const {
  MutexLock lock(mutex_);
  return !has_direct_transfers_ || options_.target.name.empty() || relayed_nodes_.contains(node);
}

Status ShardCopier::failure() const {
  MutexLock lock(mutex_);
  return failure_;
}

}  // namespace vectron::backup
