#pragma once

#include <array>
#include <string_view>
#include <utility>

#include "base/callback.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/metrics.h"

namespace vectron::gateway {

enum class Operation {
  kCreateCollection,
  kDropCollection,
  kSetPayloadIndex,
  kListCollections,
  kGetCollection,
  kFindCollection,  // Like kGetCollection, but without shard statistics.
  kWrite,
  kSearch,
  kGet,
  kScroll,
  kCount,
  kAggregate,
  kQuery,
  kClusterStatus,
  kChangeCluster,  // An admin command that changes the cluster, such as moving a replica.
  kVerifyShard,
  kCompactShard,
  kListApiKeys,
};
inline constexpr size_t kOperationCount = 18;

// The gateway's Prometheus metrics. Thread-safe.
//
//   vectron_gateway_requests_total{operation, reason}   reason is "OK" or the error reason
//   vectron_gateway_request_seconds{operation}
//   vectron_gateway_retries_total{reason}               retried shard requests
//   vectron_gateway_partial_searches_total              searches missing some shards' results
class RequestMetrics {
 public:
  RequestMetrics(MetricsRegistry* registry, const Clock* clock);

  TimePoint Now() const { return clock_->Now(); }
  void RecordRequest(Operation operation, TimePoint start, const Status& status);
  void RecordRetry(const Status& cause);
  void RecordPartialSearch() { partial_searches_->Increment(); }

 private:
  const Clock* const clock_;
  prometheus::Family<prometheus::Counter>& requests_;
  prometheus::Family<prometheus::Counter>& retries_;
  prometheus::Counter* partial_searches_ = nullptr;
  std::array<prometheus::Counter*, kOperationCount> succeeded_{};
  std::array<prometheus::Histogram*, kOperationCount> seconds_{};
};

// Wraps a request's callback to record its outcome and latency on completion.
template <typename T>
class InstrumentedCallback {
 public:
  InstrumentedCallback(RequestMetrics* metrics, Operation operation, Callback<T> done)
      : metrics_(metrics), operation_(operation), start_(metrics->Now()), done_(std::move(done)) {}

  void operator()(StatusOr<T> result) { Respond(std::move(result), OkStatus()); }
  // Like operator(), for a value that can itself report a failure, such as a MergedWriteResult. If
  // `result` holds a value, the metrics record `outcome` as the status of the request.
  void Respond(StatusOr<T> result, const Status& outcome) {
    metrics_->RecordRequest(operation_, start_, result.ok() ? outcome : result.status());
    done_(std::move(result));
  }

 private:
  RequestMetrics* metrics_;
  Operation operation_;
  TimePoint start_;
  Callback<T> done_;
};

}  // namespace vectron::gateway
