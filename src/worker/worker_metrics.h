#pragma once

#include <array>
#include <atomic>
#include <chrono>

#include "base/clock.h"
#include "base/error.h"
#include "base/fair_executor.h"
#include "base/memory_governor.h"
#include "base/metrics.h"
#include "consensus/host.h"
#include "storage/shared_resources.h"
#include "worker/admission_control.h"
#include "worker/scrubber.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"

namespace vectron::worker {

enum class Operation : size_t {
  kWrite,
  kSearch,
  kGet,
  kScroll,
  kCount,
  kAggregate,
  kReadChanges,
  kAppendMarker,  // Appends a Raft log entry at which all replicas then run kVerify or kCompact.
  kVerify,
  kCompact
};
inline constexpr size_t kOperationCount = 10;

// The worker's Prometheus metrics. Values are summed over all shards, because per-shard labels
// would have unbounded cardinality. Thread-safe.
class WorkerMetrics {
 public:
  explicit WorkerMetrics(MetricsRegistry* registry);

  void OnRequest(Operation operation, const Status& status, Duration latency);

  struct Sources {
    const ShardTable& table;
    const ShardLifecycle& lifecycle;
    const FairExecutor& searches;
    const AdmissionControl& admission;
    const Scrubber& scrubber;
    const consensus::Host& host;
    const storage::SharedResources& resources;
    const shard::PageCache& pages;
    const MemoryGovernor& memory;
  };
  // Refreshes the metrics from `sources`. Call about once a second, from one thread.
  void Update(const Sources& sources);

 private:
  static constexpr size_t kReasonCount = static_cast<size_t>(Reason::kInternal) + 1;

  prometheus::Counter& CounterOf(Operation operation, Reason reason);
  void UpdateScrub(const Scrubber& scrubber);
  // These two return the memory that their metrics account for, in bytes.
  double UpdateShards(const Sources& sources);
  double UpdateStorage(const storage::SharedResources& resources);
  // Reports the rest of the memory in use.
  void UpdateOtherMemory(const MemoryGovernor& memory, double accounted_bytes);
  // Sets the gauge `name`, registering it on first use.
  void SetGauge(const char* name, const char* help, double value);
  // Like SetGauge, but raises a counter to `value`, a total that is maintained elsewhere.
  void RaiseCounterTo(const char* name, const char* help, double value);

  MetricsRegistry* const registry_;
  prometheus::Family<prometheus::Counter>& requests_;
  // Caches the counters of `requests_` by operation and outcome. Populated lazily.
  std::array<std::array<std::atomic<prometheus::Counter*>, kReasonCount>, kOperationCount>
      counters_{};
  std::array<prometheus::Histogram*, kOperationCount> latencies_{};
  uint64_t update_count_ = 0;
  double free_heap_bytes_ = 0;  // An upper bound.
};

}  // namespace vectron::worker
