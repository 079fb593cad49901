#include "gateway/request_metrics.h"

#include <string>

namespace vectron::gateway {
namespace {

constexpr std::array<const char*, kOperationCount> kOperationNames = {"create_collection",
                                                                      "drop_collection",
                                                                      "set_payload_index",
                                                                      "list_collections",
                                                                      "get_collection",
                                                                      "find_collection",
                                                                      "write",
                                                                      "search",
                                                                      "get",
                                                                      "scroll",
                                                                      "count",
                                                                      "aggregate",
                                                                      "query",
                                                                      "cluster_status",
                                                                      "change_cluster",
                                                                      "verify_shard",
                                                                      "compact_shard",
                                                                      "list_api_keys"};

// Returns the error's reason, or the name of its status code if it has no reason.
std::string LabelOf(const Status& status) {
  const Reason reason = ReasonOf(status);
  if (reason != Reason::kNone) return std::string(ReasonName(reason));
  return absl::StatusCodeToString(status.code());
}

}  // namespace

RequestMetrics::RequestMetrics(MetricsRegistry* registry, const Clock* clock)
    : clock_(clock),
      requests_(prometheus::BuildCounter()
                    .Name("vectron_gateway_requests_total")
                    .Help("Completed requests, by operation and error reason.")
                    .Register(*registry)),
      retries_(prometheus::BuildCounter()
                   .Name("vectron_gateway_retries_total")
                   .Help("Retried shard requests, by the reason of the error.")
                   .Register(*registry)) {
  auto& seconds = prometheus::BuildHistogram()
                      .Name("vectron_gateway_request_seconds")
                      .Help("Request latency at the gateway, from arrival to response.")
                      .Register(*registry);
  for (size_t i = 0; i < kOperationCount; ++i) {
    succeeded_[i] = &requests_.Add({{"operation", kOperationNames[i]}, {"reason", "OK"}});
    seconds_[i] = &seconds.Add({{"operation", kOperationNames[i]}}, LatencyBuckets());
  }
  partial_searches_ = &prometheus::BuildCounter()
                           .Name("vectron_gateway_partial_searches_total")
                           .Help("Searches that returned partial results because shards failed.")
                           .Register(*registry)
                           .Add({});
}

void RequestMetrics::RecordRequest(Operation operation, TimePoint start, const Status& status) {
  const size_t i = static_cast<size_t>(operation);
  seconds_[i]->Observe(std::chrono::duration<double>(clock_->Now() - start).count());
  if (status.ok()) {
    succeeded_[i]->Increment();
  } else {
    requests_.Add({{"operation", kOperationNames[i]}, {"reason", LabelOf(status)}}).Increment();
  }
}

void RequestMetrics::RecordRetry(const Status& cause) {
  retries_.Add({{"reason", LabelOf(cause)}}).Increment();
}

}  // namespace vectron::gateway
