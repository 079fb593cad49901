#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <string>

#include "base/metrics.h"

namespace vectron::api::rest {

// Records vectron_http_requests_total{route,code} and vectron_http_request_duration_seconds{route}
// for one route. Thread-safe. The counter lookup is lock-free once a status code has been seen.
class RouteMetrics {
 public:
  // `registry` must outlive this object. To bound label cardinality, `route` must be a pattern such
  // as "GET /collections/{collection_name}", never client input.
  RouteMetrics(MetricsRegistry* registry, std::string route);

  // Counts a request of unknown duration, such as one rejected before it was read.
  const std::string& route() const { return route_; }
  void Count(int code);
  void Observe(int code, double seconds);

 private:
  // Status codes outside 200 to 599 are counted as 500.
  static constexpr int kFirstCode = 200;
  static constexpr int kCodeCount = 400;

  const std::string route_;
  prometheus::Family<prometheus::Counter>* const counters_;
  prometheus::Histogram* const latency_;
  std::array<std::atomic<prometheus::Counter*>, kCodeCount> counters_by_code_{};
};

}  // namespace vectron::api::rest
