#pragma once

#include <array>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "base/collection_metrics.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "gateway/request_trace.h"
#include "telemetry/trace_exporter.h"

namespace vectron::telemetry {

// Receives the record of each finished client request. It counts the request in the metrics, logs
// it if it was slow, and exports its trace if that is sampled. Thread-safe.
class RequestObserver {
 public:
  struct Options {
    // A request on points that takes this long is slow. Administration is expected to be.
    Duration slow_threshold = std::chrono::milliseconds(500);
    std::optional<TraceExporter::Options> traces = {};
  };

  // `runtime` and `registry` must outlive the observer.
  RequestObserver(const Options& options, Runtime* runtime, MetricsRegistry* registry);

  void Observe(gateway::RequestRecord record);

  // Returns a JSON object with the threshold and the latest slow requests, newest first.
  std::string SlowRequestsJson() const;

 private:
  // The two metrics of requests, either of the whole node or by collection.
  struct Families {
    prometheus::Family<prometheus::Counter>* requests;
    prometheus::Family<prometheus::Histogram>* seconds;
  };
  // Their series for one operation.
  struct OperationSeries {
    OwnedMetric<prometheus::Histogram> seconds;
    std::map<std::string, OwnedMetric<prometheus::Counter>> by_outcome;

    // Adds the series that a request with `outcome` needs, and returns its counter.
    prometheus::Counter* Prepare(const Families& families, std::string_view collection,
                                 gateway::Operation operation, const std::string& outcome);
  };
  using Series = std::array<OperationSeries, gateway::kOperationCount>;

  void Count(const gateway::RequestRecord& record);
  void LogSlow(const gateway::RequestRecord& record);

  const Duration slow_threshold_;
  const Clock& clock_;
  const Families node_families_;
  const Families collection_families_;
  prometheus::Counter& slow_count_;
  CollectionMetrics<Series> collection_series_;
  std::optional<TraceExporter> exporter_;

  mutable Mutex mutex_;
  Series node_series_ ABSL_GUARDED_BY(mutex_);
  std::deque<std::string> slow_requests_ ABSL_GUARDED_BY(mutex_);  // JSON, newest first.
  TimePoint window_end_ ABSL_GUARDED_BY(mutex_);
  int logged_count_ ABSL_GUARDED_BY(mutex_) = 0;  // In the second before window_end_.
};

}  // namespace vectron::telemetry
