#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/cache_budget.h"
#include "base/memory_limit.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "worker/index_chooser.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Decides which shards leave memory, and unloads them on its own thread (ADR 91):
//
// - A shard that only background work has loaded leaves once that work is done.
// - Others leave when memory is short, least recently used first. The shorter it is, the less time
//   they need to have been idle. A large shard needs more, so that reloading stays a small share of
//   the node's work.
// - A request needs all shards of its collection, so they count as used together. The collection
//   that was used last leaves only for one that cannot be loaded otherwise. If it left a full node,
//   writes would resume, and it would grow until it could not return.
//
// It also runs the IndexChooser. While either can free memory, writes wait instead of failing.
//
// Thread-safe.
class Unloader {
 public:
  // Not owned.
  struct Environment {
    Runtime* runtime = nullptr;
    const ShardTable* table = nullptr;
    MemoryLimit* memory = nullptr;              // Null means unlimited.
    const CacheBudget* cache_budget = nullptr;  // May be null.
    MetricsRegistry* metrics = nullptr;
    // Opening a store writes to the disk, so no shard leaves while this returns false.
    std::function<bool()> has_disk_space;
  };

  explicit Unloader(Environment environment);
  ~Unloader() { Stop(); }

  // If memory is short, or would be with `bytes` more, waits a few seconds at most for idle shards
  // to be unloaded.
  void MakeRoom(uint64_t bytes);
  // Waits for the thread. Idempotent.
  void Stop();

 private:
  struct Candidate {
    HostedShardPtr hosted;
    shard::ShardUsage usage;  // `used_at` is that of its collection.
  };

  void Run();
  // Returns how long a small shard must have been idle to leave, or Duration::max().
  Duration IdleTimeMin(uint64_t wanted_bytes) const;
  // Returns the loaded shards, least recently used first.
  std::vector<Candidate> ListCandidates() const;
  void UnloadIdleShards(uint64_t wanted_bytes);
  bool Unload(const HostedShard& hosted);
  void UpdateIsFreeing(TimePoint now);

  const Environment environment_;
  prometheus::Counter& unload_count_;
  std::map<ShardId, TimePoint> retry_at_;  // After errors. For the thread.
  // For the thread.
  TimePoint freeing_until_;    // See MemoryLimit::CheckGrowth.
  TimePoint relief_deadline_;  // Shortly after the node last had room for a write.
  std::optional<IndexChooser> chooser_;
  std::atomic<bool> is_stopping_{false};

  Mutex mutex_;
  CondVar changed_;
  // The sum over the callers of MakeRoom that are waiting.
  uint64_t wanted_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t request_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t served_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Thread thread_;  // Last, because it uses the other members.
};

}  // namespace vectron::worker
