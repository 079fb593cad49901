#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <memory>
#include <optional>

#include "base/fair_executor.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/timer_queue.h"
#include "gateway/gateway.h"
#include "gateway/gateway_metrics.h"
#include "gateway/replica_selector.h"
#include "gateway/routing.h"
#include "gateway/write_sessions.h"

namespace vectron::gateway {

// Caches the last known leader of each shard. Thread-safe.
class LeaderHints {
 public:
  std::optional<NodeId> Find(ShardId shard) const {
    MutexLock lock(mutex_);
    const auto it = leaders_.find(shard);
    return it == leaders_.end() ? std::nullopt : std::optional(it->second);
  }
  void Set(ShardId shard, NodeId node) {
    MutexLock lock(mutex_);
    if (leaders_.size() >= kCountMax && !leaders_.contains(shard)) leaders_.clear();
    leaders_[shard] = node;
  }

 private:
  // Entries of dropped shards are never removed individually, so the whole cache is cleared when it
  // reaches this size. Later requests find the leaders again.
  static constexpr size_t kCountMax = 1 << 17;
  mutable Mutex mutex_;
  absl::flat_hash_map<ShardId, NodeId> leaders_ ABSL_GUARDED_BY(mutex_);
};

// State shared by all requests of a gateway. Thread-safe.
class Core {
 public:
  explicit Core(GatewayOptions options);
  // Requires that all requests have completed.
  ~Core();

  const GatewayOptions& options() const { return options_; }
  const Limits& limits() const { return options_.limits; }
  const Clock& clock() const { return *options_.runtime; }
  cluster::PlacementApi& placement() { return *options_.placement; }
  GatewayMetrics& metrics() { return metrics_; }
  RoutingTable& routing() { return *routing_; }
  const RoutingTable& routing() const { return *routing_; }
  WriteSessionManager& sessions() { return sessions_; }
  TimerQueue& timers() { return timers_; }
  LeaderHints& leaders() { return leaders_; }
  ReplicaSelector& replica_selector() { return *replica_selector_; }
  std::shared_ptr<ReplicaSelector> shared_replica_selector() { return replica_selector_; }

  // Returns the request's work and memory budget, creating it if necessary.
  const std::shared_ptr<Budget>& BudgetOf(RequestOptions* request) const;
  // Runs a stage of a query on a compute thread. The stage must call `budget->Check()` first,
  // because the stage is run even if its request has already been cancelled or has timed out.
  void RunOnComputePool(SchedulingKey scheduling_key, std::shared_ptr<Budget> budget,
                        FairExecutor::Task stage);

  // Returns the delay before attempt `attempt` (zero-based). It grows exponentially and has jitter,
  // so requests that failed together do not retry together.
  Duration Backoff(uint32_t attempt);

 private:
  const GatewayOptions options_;
  GatewayMetrics metrics_;
  WriteSessionManager sessions_;
  LeaderHints leaders_;
  const std::shared_ptr<ReplicaSelector> replica_selector_;
  Mutex mutex_;
  Random random_ ABSL_GUARDED_BY(mutex_);
  TimerQueue timers_;
  const std::shared_ptr<RoutingTable> routing_;
  FairExecutor compute_{options_.runtime, {.name = "query", .concurrency = UsableCores()}};
};

}  // namespace vectron::gateway
