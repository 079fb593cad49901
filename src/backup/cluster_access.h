#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/periodic_task.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"

namespace vectron::backup {

class Job;

// The cluster interfaces that backup jobs use. The pointees are not owned and must be thread-safe.
struct ClusterAccess {
  // The timeout of a call that does a small, fixed amount of work.
  static constexpr std::chrono::seconds kCallTimeout{30};

  Runtime* runtime = nullptr;
  // A job fails if one of its steps makes no progress for this long. Writing or reading a graph is
  // the longest piece of work that reports none.
  Duration stall_timeout = std::chrono::hours(1);
  std::string cluster_id;
  cluster::PlacementApi* placement = nullptr;
  std::function<cluster::WorkerApi*(NodeId)> find_worker;  // Returns null for an unknown node.
  // Returns this node's latest cluster map without blocking, or null if it has none.
  std::function<cluster::ClusterMapPtr()> cached_map;
  // Returns this node's copy of the time by which points expire. May be null.
  std::function<cluster::TimeRecord()> time = nullptr;

  Deadline CallDeadline() const { return runtime->Now() + kCallTimeout; }
  // Returns the Unix times, oldest first, to which the cluster's time was moved after its clocks
  // had been behind (ADR 83). Points that were written before one look older than they are.
  std::vector<int64_t> ClockCorrectionsMs() const;
  // Reads the cluster map linearizably. Returns UNSUPPORTED until all nodes support backups.
  StatusOr<cluster::ClusterMapPtr> ReadMap(Job* job) const;
  // Whether all workers can access targets, and report the progress of their steps.
  bool HasDirectTransfers() const;
};

// Backoff between attempts to start a ShardTransfer. Retries end after a fixed timeout, which is
// measured from the construction of this object.
class TransferBackoff {
 public:
  // `clock` and `job` must outlive this object.
  TransferBackoff(const Clock* clock, const Job* job);

  // Sleeps and returns OK if the caller should retry. Returns `last_error` if the timeout has
  // expired, and CANCELLED if the job is cancelled.
  Status BackOffOrFail(const Status& last_error) const;

 private:
  const Clock& clock_;
  const Job& job_;
  const Deadline end_;
};

// The client side of a transfer of one shard's files to or from a worker
// (WorkerApi::TransferFiles). The methods block, and their error messages include the node and the
// shard. A step has no deadline. Instead, it fails with DEADLINE_EXCEEDED if the worker reports no
// progress for ClusterAccess::stall_timeout, or does not respond for two minutes. Steps for
// different files may run on different threads.
class ShardTransfer {
 public:
  // `cluster` and `job` must outlive the transfer.
  ShardTransfer(const ClusterAccess* cluster, Job* job, NodeId node, ShardId shard);
  // For the seeds of a clone, whose transfers have the same id on all nodes.
  ShardTransfer(const ClusterAccess* cluster, Job* job, NodeId node, uint64_t seed_id);
  // Asks the worker to remove the transfer's files, without waiting.
  ~ShardTransfer();
  ShardTransfer(const ShardTransfer&) = delete;
  ShardTransfer& operator=(const ShardTransfer&) = delete;

  // Each method below performs the cluster::FileTransferRequest::Step of the same name.
  //
  // Export fails with UNAVAILABLE unless the shard's vector fields match those in `config`.
  StatusOr<cluster::FileTransferResponse> Export(const CollectionConfig& config);
  StatusOr<std::string> Read(const std::string& path, uint64_t offset);
  StatusOr<cluster::FileTransferResponse> BeginImport(const std::vector<ShardFile>& files);
  Status Write(const ShardFile& file, uint64_t offset, std::string_view data);
  // For kVerifyStored, kUpload and kDownload. `on_progress` receives the bytes copied so far.
  Status AccessTarget(cluster::FileTransferRequest::Step step, const cluster::TargetRef& target,
                      const ShardFile& file, const std::function<void(uint64_t)>& on_progress);
  // Returns the number of points.
  StatusOr<uint64_t> Import(uint64_t map_version);
  Status BeginSeed(ShardId shard);
  // Returns the last log entry that the seed includes.
  StatusOr<LogIndex> FinishSeed(LogIndex marker);

  NodeId node() const { return node_; }

 private:
  cluster::FileTransferRequest MakeRequest(cluster::FileTransferRequest::Step step) const;
  StatusOr<cluster::FileTransferResponse> Call(
      cluster::FileTransferRequest request,
      const std::function<void(uint64_t)>& on_progress = nullptr);
  void RequestProgress(const std::string& path, Callback<cluster::FileTransferResponse> done) const;

  const ClusterAccess& cluster_;
  Job& job_;
  const NodeId node_;
  ShardId shard_;
  cluster::WorkerApi* const worker_;
  const uint64_t id_;
  // Cancels the steps that are running. Their callbacks share it.
  const std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
  // Keeps the worker from discarding the transfer while the job is busy elsewhere.
  std::optional<PeriodicTask> keep_alive_;
};

}  // namespace vectron::backup
