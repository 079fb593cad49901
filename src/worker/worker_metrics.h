#pragma once

#include <array>
#include <atomic>
#include <chrono>

#include "base/clock.h"
#include "base/error.h"
#include "base/fair_executor.h"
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
  };
  // Refreshes the metrics from `sources`. Call about once a second, from one thread.
  void Update(const Sources& sources);

 private:
  static constexpr size_t kReasonCount = static_cast<size_t>(Reason::kInternal) + 1;

  prometheus::Counter& CounterOf(Operation operation, Reason reason);
  void UpdateShards(const Sources& sources);
  void UpdateScrub(const Scrubber& scrubber);
  void UpdateStorage(const storage::SharedResources& resources);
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
};

}  // namespace vectron::worker
