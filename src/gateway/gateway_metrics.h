#pragma once

#include "base/error.h"
#include "base/metrics.h"

namespace vectron::gateway {

// The metrics of the gateway's own work. RequestObserver counts the clients' requests. Thread-safe.
class GatewayMetrics {
 public:
  explicit GatewayMetrics(MetricsRegistry* registry);

  void RecordRetry(const Status& cause);
  void RecordPartialSearch() { partial_searches_.Increment(); }

 private:
  prometheus::Family<prometheus::Counter>& retries_;
  prometheus::Counter& partial_searches_;
};

}  // namespace vectron::gateway
