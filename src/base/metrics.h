#pragma once

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>

#include <string>

namespace vectron {

// The Prometheus registry of the process, passed to every component that reports metrics. Metric
// objects are thread-safe and live as long as the registry. A lookup takes a lock, so look up each
// metric once and keep the reference. Names start with "vectron_" and end with the unit (_seconds,
// _bytes, _total).
using MetricsRegistry = prometheus::Registry;

// Returns histogram bucket bounds for request latencies, in seconds, from 50 us to 10 s.
prometheus::Histogram::BucketBoundaries LatencyBuckets();

// Renders all metrics in the Prometheus text exposition format (version 0.0.4).
std::string RenderMetrics(const MetricsRegistry& registry);

}  // namespace vectron
