#include "gateway/gateway_metrics.h"

#include "gateway/request_trace.h"

namespace vectron::gateway {

GatewayMetrics::GatewayMetrics(MetricsRegistry* registry)
    : retries_(prometheus::BuildCounter()
                   .Name("vectron_gateway_retries_total")
                   .Help("Retried shard requests, by the reason of the error.")
                   .Register(*registry)),
      partial_searches_(prometheus::BuildCounter()
                            .Name("vectron_gateway_partial_searches_total")
                            .Help("Searches that returned partial results because shards failed.")
                            .Register(*registry)
                            .Add({})) {}

void GatewayMetrics::RecordRetry(const Status& cause) {
  retries_.Add({{"reason", OutcomeOf(cause)}}).Increment();
}

}  // namespace vectron::gateway
