#pragma once

#include <atomic>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/random.h"
#include "base/runtime.h"
#include "gateway/request_trace.h"
#include "net/http/http_client.h"

namespace vectron::telemetry {

// Sends the traces of sampled requests to an OpenTelemetry collector once a second, with OTLP/HTTP
// in its JSON encoding. A request is a server span, with a child for each stage.
//
// Requests never wait for it. It drops the traces that do not fit into its queue or that the
// collector does not accept, and does not retry. Thread-safe.
class TraceExporter {
 public:
  struct Options {
    std::string endpoint;  // The collector's base URL, without "/v1/traces".
    // The share of requests that are traced. It applies only to those without a W3C `traceparent`,
    // and of those, slow ones are always traced.
    double sample_ratio = 0;
    std::string service_version;
  };

  // `runtime` and `registry` must outlive the exporter.
  TraceExporter(Options options, Runtime* runtime, MetricsRegistry* registry);
  // Drops the queued traces, and waits up to a second for a transfer to abort.
  ~TraceExporter() { is_stopping_ = true; }

  void Offer(gateway::RequestRecord record, bool is_slow);

 private:
  void Flush();
  void WriteSpans(const gateway::RequestRecord& record, JsonWriter* json);
  Status Send(std::string_view spans);

  const Options options_;
  const Clock& clock_;
  const std::string resource_json_;
  prometheus::Counter& exported_count_;
  prometheus::Counter& dropped_count_;
  std::atomic<bool> is_stopping_{false};

  Mutex mutex_;
  Random sampler_ ABSL_GUARDED_BY(mutex_);
  std::vector<gateway::RequestRecord> queue_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the task.
  Random ids_;
  net::HttpClient client_{{}};
  bool is_failing_ = false;
  PeriodicTask task_;  // Last, because it uses the other members.
};

}  // namespace vectron::telemetry
