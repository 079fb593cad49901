#pragma once

#include <exception>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/http/types.h"
#include "auth/session.h"
#include "base/budget.h"
#include "base/callback.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/fair_executor.h"

namespace vectron::api::rest {

class RouteMetrics;

// An HTTP request that has matched a route, as seen by the route's handler. All callbacks that may
// need to respond share this object. Only the first use of a Send* method produces a response.
class Call {
 public:
  using QueryParams = std::vector<std::pair<std::string, std::string>>;

  // `metrics` and `clock` must outlive the call.
  Call(HttpExchangePtr exchange, std::vector<std::string> params, QueryParams query,
       RouteMetrics* metrics, const Clock* clock, std::shared_ptr<FairExecutor> codec)
      : exchange_(std::move(exchange)),
        params_(std::move(params)),
        query_(std::move(query)),
        metrics_(metrics),
        clock_(clock),
        codec_executor_(std::move(codec)) {}

  const HttpRequest& request() const { return exchange_->request(); }
  HttpExchange& exchange() const { return *exchange_; }
  // The caller's session, which wraps the gateway and enforces the caller's permissions. Not
  // available to public (unauthenticated) routes.
  auth::Session* session() const {
    VECTRON_CHECK(request().session != nullptr);
    return request().session.get();
  }
  // Returns the path parameter at `index`, in the order of the route pattern.
  const std::string& param(size_t index) const { return params_.at(index); }
  const QueryParams& query() const { return query_; }

  // Runs one step of the handler, normally on the connection's thread. If the request or the result
  // to encode is large, the step runs on a codec thread instead. Codec threads form a pool that
  // decodes and encodes large bodies. `result_memory` gives the size of the result and may be null.
  // The step is dropped if the server has stopped.
  void Run(const MemoryCharge* result_memory, FairExecutor::Task step);

  // `result` is JSON text. `extra` optionally holds further top-level members of the response.
  // The request's warnings are added to them.
  void SendOk(std::string result, std::string_view extra = {});
  // `result` is JSON text with further information about the error.
  void SendError(const Status& status, std::string_view result = "null");
  void Send(HttpResponse response);
  double ReportedSeconds() const;  // For the `time` of the response.
  // Adds a header to the response, whether it is a success or an error.
  void AddHeader(std::string name, std::string value);
  // Keeps the decoded request's memory accounted for until the call is destroyed.
  void HoldMemoryCharge(std::shared_ptr<MemoryCharge> memory) {
    decoded_memory_ = std::move(memory);
  }

 private:
  double SecondsSinceReceived() const;
  void FinishTrace(const Status& outcome);
  void RunOnCodecThread(FairExecutor::Task step);

  const HttpExchangePtr exchange_;
  const std::vector<std::string> params_;
  const QueryParams query_;
  RouteMetrics* const metrics_;
  const Clock* const clock_;
  const std::shared_ptr<FairExecutor> codec_executor_;
  std::vector<std::pair<std::string, std::string>> headers_;
  std::shared_ptr<MemoryCharge> decoded_memory_;
};

using CallPtr = std::shared_ptr<Call>;
using RouteHandler = std::function<void(const CallPtr&)>;

// Runs `body` and turns an exception (most likely out of memory) into an error response.
template <typename Body>
void RunCatchingExceptions(const CallPtr& call, Body body) {
  try {
    body();
  } catch (const std::exception& error) {
    call->SendError(Internal(error.what()));
  }
}

// Returns a callback for a Gateway request made on behalf of `call`. The callback passes the
// StatusOr<T> to `next`. It uses Call::Run, so `next` runs on the connection's thread or on a codec
// thread. `next` is not invoked if the server has stopped.
template <typename T, typename Next>
Callback<T> OnResult(CallPtr call, Next next) {
  return [call = std::move(call), next = std::move(next)](StatusOr<T> result) mutable {
    std::shared_ptr<MemoryCharge> memory;
    if constexpr (requires { result->memory; }) {
      if (result.ok()) memory = result->memory;
    }
    const CallPtr running = std::move(call);
    running->Run(memory.get(),
                 [running, memory, next = std::move(next), result = std::move(result)]() mutable {
                   // Makes encoding stop if the request exceeds its work or memory limit.
                   const BudgetScope scope(memory == nullptr ? nullptr : memory->budget());
                   RunCatchingExceptions(running, [&] { next(std::move(result)); });
                 });
  };
}

// Like OnResult, but calls `next(T)` only on success. On failure, sends the error as the response.
template <typename T, typename Next>
Callback<T> OnSuccess(CallPtr call, Next next) {
  return OnResult<T>(call, [call, next = std::move(next)](StatusOr<T> result) mutable {
    if (!result.ok()) return call->SendError(result.status());
    next(*std::move(result));
  });
}

// For handlers: assigns the value to `lhs`, or sends the error as the response and returns.
#define VECTRON_ASSIGN_OR_SEND(call, lhs, expression) \
  VECTRON_ASSIGN_OR_SEND_IMPL(call, VECTRON_CONCAT(vectron_sent_, __LINE__), lhs, expression)
#define VECTRON_ASSIGN_OR_SEND_IMPL(call, statusor, lhs, expression)          \
  auto statusor = (expression);                                               \
  if (!statusor.ok()) return (call)->SendError(std::move(statusor).status()); \
  lhs = std::move(statusor).value()

}  // namespace vectron::api::rest
