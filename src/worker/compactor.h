#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/memory_governor.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "worker/compaction_schedule.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Reclaims the disk space and memory of deleted data (ADR 54). Compacts a replica when its
// CompactionSchedule says it is due, or on an operator's request, and truncates its Raft log. Then
// purges the Raft log files, which all replicas share: it rewrites them without the truncated
// entries. Processes one replica at a time in the background, at low priority unless memory is
// full. Thread-safe.
class Compactor {
 public:
  // The pointers are not owned. Only `memory` may be null.
  struct Environment {
    Runtime* runtime = nullptr;
    const ShardTable* table = nullptr;
    consensus::Host* host = nullptr;
    const storage::SharedResources* resources = nullptr;
    const MemoryGovernor* memory = nullptr;
    MetricsRegistry* metrics = nullptr;
  };

  // A replica is due for compaction at most `delay_max` after deleted data is first seen in it.
  // If `always_erases` is set, every compaction is an erasure (shard::Compaction), and not only the
  // requested ones.
  Compactor(const Environment& environment, Duration delay_max, bool always_erases);
  ~Compactor();

  // Starts compactions that are due and cancels those no longer needed. Call about once a second.
  void Tick();
  // Queues a compaction of the local replica of `shard`. `read` supplies the deadline and the
  // cancellation flag. Fails with OVERLOADED or any error of shard::Compaction::Run,
  // Host::RequestLogTruncation or Host::PurgeLog.
  void Compact(ShardId shard, const cluster::ReadOptions& read,
               Callback<cluster::CompactResult> done);
  // Erases the log entries of the replicas that this node has deleted. `done` may block briefly.
  void PurgeDiscardedEntries(Callback<cluster::CompactResult> done);
  // Cancels all work and joins the thread. Idempotent.
  void Stop();

 private:
  struct Job;

  bool IsMemoryFull() const;
  // Queues `task`. Tasks run one at a time. Returns false if the queue is full or stopped.
  bool TrySubmit(std::function<void()> task);
  void RunDueCompactions();
  // Dequeues the replica that has been due the longest, if any.
  std::optional<ShardId> PopDueShard();
  // Compacts the replica and truncates its log. Stores the outcome in the job's status.
  std::unique_ptr<Job> Begin(ShardId shard, const cluster::ReadOptions& read, Duration log_timeout,
                             Duration view_wait_max, bool is_erasure);
  // Purges the Raft log files once for all jobs. Then, for each successful job, subtracts the
  // reclaimed data from the replica's garbage counters.
  void Finish(const std::vector<std::unique_ptr<Job>>& jobs);
  bool ShouldRun(const Job& job) const;

  const Environment environment_;
  const Duration delay_max_;
  const bool always_erases_;
  prometheus::Counter& completed_;
  prometheus::Counter& failed_;
  prometheus::Gauge& shards_with_garbage_;
  std::atomic<bool> stopping_{false};

  struct Replica {
    CompactionSchedule schedule;
    std::optional<TimePoint> due_since;
  };
  Mutex mutex_;
  std::map<ShardId, Replica> replicas_ ABSL_GUARDED_BY(mutex_);  // Replicas with garbage.
  std::set<Job*> jobs_ ABSL_GUARDED_BY(mutex_);                  // Jobs between Begin and Finish.
  // The last time at which the Raft log files had no entries of destroyed groups and no entries
  // that a snapshot replaced.
  TimePoint log_clean_at_ ABSL_GUARDED_BY(mutex_);
  // Earliest start of the next RunDueCompactions. TimePoint::max() while it is queued or running.
  TimePoint next_run_ ABSL_GUARDED_BY(mutex_);

  ThreadPool thread_;  // Declared last because its tasks use the other members.
};

}  // namespace vectron::worker
