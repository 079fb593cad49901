#include "api/rest/rest_metrics.h"

namespace vectron::api::rest {

RouteMetrics::RouteMetrics(MetricsRegistry* registry, std::string route)
    : route_(std::move(route)),
      counters_(&prometheus::BuildCounter()
                     .Name("vectron_http_requests_total")
                     .Help("Number of HTTP requests, by route and status code")
                     .Register(*registry)),
      latency_(
          &prometheus::BuildHistogram()
               .Name("vectron_http_request_duration_seconds")
               .Help("Time from receiving the request header to producing the response, by route")
               .Register(*registry)
               .Add({{"route", route_}}, LatencyBuckets())) {}

void RouteMetrics::Count(int code) {
  if (code < kFirstCode || code >= kFirstCode + kCodeCount) code = 500;
  auto& cached = counters_by_code_[static_cast<size_t>(code - kFirstCode)];
  prometheus::Counter* counter = cached.load(std::memory_order_acquire);
  if (counter == nullptr) {
    // A race is harmless because adding the same labels twice returns the same counter.
    counter = &counters_->Add({{"route", route_}, {"code", std::to_string(code)}});
    cached.store(counter, std::memory_order_release);
  }
  counter->Increment();
}

void RouteMetrics::Observe(int code, double seconds) {
  Count(code);
  latency_->Observe(seconds);
}

}  // namespace vectron::api::rest
