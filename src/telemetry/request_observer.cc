#include "telemetry/request_observer.h"

#include <utility>

#include "base/json_log.h"
#include "model/payload/json_writer.h"

namespace vectron::telemetry {
namespace {

// On an overloaded node every request is slow, and logging them all would add to the load.
constexpr int kSlowRequestsPerSecondMax = 10;
constexpr size_t kSlowRequestCountMax = 100;

std::string ToJson(const gateway::RequestRecord& record, int64_t now_ms) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("request_id").Value(record.id).Key("finished_at_ms").Value(now_ms);
  json.Key("route").Value(record.route).Key("operation").Value(OperationName(*record.operation));
  if (!record.collection.empty()) json.Key("collection").Value(record.collection);
  if (!record.tenant.empty()) json.Key("tenant").Value(ToValidUtf8(record.tenant));
  json.Key("outcome").Value(record.outcome);
  json.Key("duration_us").Value((record.end - record.begin) / std::chrono::microseconds(1));
  WriteStages(record, &json);
  json.End('}');
  return out;
}

}  // namespace

RequestObserver::RequestObserver(const Options& options, Runtime* runtime,
                                 MetricsRegistry* registry)
    : slow_threshold_(options.slow_threshold),
      clock_(*runtime),
      node_families_{&prometheus::BuildCounter()
                          .Name("vectron_gateway_requests_total")
                          .Help("Client requests, by operation and error reason.")
                          .Register(*registry),
                     &prometheus::BuildHistogram()
                          .Name("vectron_gateway_request_seconds")
                          .Help("Time from the headers of a client request to its response.")
                          .Register(*registry)},
      collection_families_{&prometheus::BuildCounter()
                                .Name("vectron_collection_requests_total")
                                .Help("Client requests on points, by collection.")
                                .Register(*registry),
                           &prometheus::BuildHistogram()
                                .Name("vectron_collection_request_seconds")
                                .Help("Latency of client requests on points, by collection.")
                                .Register(*registry)},
      slow_count_(prometheus::BuildCounter()
                      .Name("vectron_slow_requests_total")
                      .Help("Client requests on points that took at least --slow-request-ms.")
                      .Register(*registry)
                      .Add({})) {
  if (options.traces.has_value()) exporter_.emplace(*options.traces, runtime, registry);
  // Prometheus sees no increase in a series that first appears with the value 1.
  for (size_t i = 0; i < node_series_.size(); ++i)
    node_series_[i].Prepare(node_families_, "", static_cast<gateway::Operation>(i), "OK");
}

prometheus::Counter* RequestObserver::OperationSeries::Prepare(const Families& families,
                                                               std::string_view collection,
                                                               gateway::Operation operation,
                                                               const std::string& outcome) {
  OwnedMetric<prometheus::Counter>& counter = by_outcome[outcome];
  if (counter != nullptr) return counter.get();
  std::map<std::string, std::string> labels{{"operation", std::string(OperationName(operation))}};
  if (!collection.empty()) labels.emplace("collection", collection);
  if (seconds == nullptr) seconds = AddOwned(families.seconds, labels, LatencyBuckets());
  labels.emplace("reason", outcome);
  counter = AddOwned(families.requests, labels);
  return counter.get();
}

void RequestObserver::Observe(gateway::RequestRecord record) {
  Count(record);
  const bool is_slow =
      IsOnPoints(*record.operation) && record.end - record.begin >= slow_threshold_;
  if (is_slow) LogSlow(record);
  if (exporter_.has_value()) exporter_->Offer(std::move(record), is_slow);
}

void RequestObserver::Count(const gateway::RequestRecord& record) {
  const gateway::Operation operation = *record.operation;
  const auto count = [&](const Families& families, std::string_view collection, Series* all) {
    OperationSeries& series = (*all)[static_cast<size_t>(operation)];
    series.Prepare(families, collection, operation, record.outcome)->Increment();
    series.seconds->Observe(std::chrono::duration<double>(record.end - record.begin).count());
  };
  if (IsOnPoints(operation) && !record.collection.empty()) {
    collection_series_.Update(record.collection, record.end,
                              [&](const std::string& label, Series* series) {
                                count(collection_families_, label, series);
                              });
  }
  MutexLock lock(mutex_);
  count(node_families_, "", &node_series_);
}

void RequestObserver::LogSlow(const gateway::RequestRecord& record) {
  slow_count_.Increment();
  {
    MutexLock lock(mutex_);
    if (record.end >= window_end_) {
      window_end_ = record.end + std::chrono::seconds(1);
      logged_count_ = 0;
    }
    if (++logged_count_ > kSlowRequestsPerSecondMax) return;
  }
  std::string json = ToJson(record, clock_.WallTimeMs());
  LogRecord("slow request", json);
  MutexLock lock(mutex_);
  slow_requests_.push_front(std::move(json));
  if (slow_requests_.size() > kSlowRequestCountMax) slow_requests_.pop_back();
}

std::string RequestObserver::SlowRequestsJson() const {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("threshold_ms").Value(slow_threshold_ / std::chrono::milliseconds(1));
  json.Key("requests").Begin('[');
  MutexLock lock(mutex_);
  for (const std::string& request : slow_requests_) json.Raw(request);
  json.End(']').End('}');
  return out;
}

}  // namespace vectron::telemetry
