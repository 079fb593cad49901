#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <vector>

#include "base/memory_governor.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "worker/reclaim_policy.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Frees the memory of a worker's shards when the MemoryGovernor asks for it: it unloads idle
// shards, and has indexes replaced by smaller or faster ones. reclaim_policy.h decides which. It
// has a thread of its own, because the scheduler's threads may be waiting for it. Thread-safe.
class ShardReclaimer final : private MemoryGovernor::Reclaimer {
 public:
  // The objects behind the pointers must outlive the reclaimer.
  struct Environment {
    Runtime* runtime = nullptr;
    const ShardTable* table = nullptr;
    MemoryGovernor* memory = nullptr;
    MetricsRegistry* metrics = nullptr;
    // Opening a store again writes to the disk, so no shard is unloaded while this returns false.
    std::function<bool()> has_disk_space;
  };

  explicit ShardReclaimer(Environment environment);
  ~ShardReclaimer() { Stop(); }

  // Waits for the thread to end. Idempotent.
  void Stop();

 private:
  void UnloadIdleShards(absl::FunctionRef<MemoryGovernor::Shortage()> shortage) override;
  Outcome ResizeIndexes(const MemoryGovernor::IndexBudget& budget) override;
  // Returns whether the shard has left memory.
  bool Unload(const HostedShard& hosted);

  const Environment environment_;
  prometheus::Counter& unload_count_;
  std::map<ShardId, TimePoint> retry_at_;  // For shards that have failed to unload. For the thread.
  std::atomic<bool> is_stopping_{false};
  Thread thread_;  // Declared last, because it uses the other members.
};

}  // namespace vectron::worker
