#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "api/grpc/client_service.h"
#include "api/qdrant_grpc/fields.h"
#include "api/qdrant_grpc/services.h"
#include "api/rest/call_options.h"
#include "base/thread_pool.h"

namespace vectron::api::qdrant_grpc {

// State shared by the methods of all services.
struct Context : ServiceOptions {
  explicit Context(const ServiceOptions& options) : ServiceOptions(options) {}

  // Runs the methods that do blocking I/O on a backup target.
  const std::unique_ptr<ThreadPool> blocking_pool = std::make_unique<ThreadPool>(
      grpc.runtime,
      ThreadPool::Options{.name = "grpc-backup", .thread_count = 1, .queue_length_max = 64});
};

// A copyable handle to one gRPC call. Callbacks capture the handle by value and must not use it
// after the call has finished.
template <typename Request, typename Response>
class Rpc {
 public:
  using Call = net::UnaryCall<Request, Response>;

  // `context` must outlive the call.
  Rpc(Call* call, const Context* context)
      : call_(call), context_(context), started_at_(context->grpc.runtime->Now()) {}

  const Request& request() const { return call_->request(); }
  Response* response() const { return call_->response(); }
  auth::Session* session() const { return SessionOf(call_); }
  const Context& context() const { return *context_; }
  bool is_cancelled() const { return call_->cancelled().load(); }

  // Builds the request options from the call's deadline and the request's `timeout` field. Qdrant's
  // `ordering` and read consistency fields are ignored, as is mostly `wait`, because Vectron's
  // guarantees are always at least as strong as those that these fields can request.
  StatusOr<gateway::RequestOptions> Options() const {
    const Deadline client_deadline = call_->DeadlineFromNow();
    gateway::RequestOptions options{.deadline = client_deadline,
                                    .cancelled = &call_->cancelled(),
                                    .must_offload = !call_->may_run_inline()};
    options.normalize_cosine = true;
    if (client_deadline == kNoDeadline) options.deadline = started_at_ + context_->default_timeout;
    const Request& fields = request();
    if constexpr (requires { fields.timeout(); }) {
      if (fields.has_timeout()) {
        if (fields.timeout() == 0) return InvalidArgument("timeout is 0, but must be at least 1");
        rest::SetTimeout(fields.timeout(), started_at_, &options);
        options.deadline = std::min(options.deadline, client_deadline);
      }
    }
    if constexpr (requires { fields.has_wait(); }) {
      rest::SetStepTimeout(!fields.has_wait() || fields.wait(), context_->default_timeout,
                           &options);
    }
    VECTRON_ASSIGN_OR_RETURN(options.tenants, TenantsIn(fields));
    return options;
  }

  // Sends the response if `status` is OK, and the error otherwise.
  void Finish(const Status& status) const {
    if constexpr (requires(Response message) { message.set_time(0); }) {
      const std::chrono::duration<double> elapsed = context_->grpc.runtime->Now() - started_at_;
      if (session()->may_see_timings()) response()->set_time(elapsed.count());
    }
    net::GrpcStatus trailers = net::ToGrpcStatus(status);
    for (const gateway::Warning& warning : session()->trace().warnings())
      trailers.warnings.append(trailers.warnings.empty() ? "" : ",").append(warning.code);
    call_->Finish(std::move(trailers));
  }

  // Returns a callback that finishes the call. If the callback receives an error, it sends that
  // error. Otherwise it calls `fill(const T& result, Response*)` and finishes with the returned
  // status. If `result` holds a pointer to the request's Budget (its work and memory limits), the
  // work done by `fill` is charged to that budget.
  template <typename T, typename Fill>
  Callback<T> Respond(Fill fill) const {
    return [rpc = *this, fill = std::move(fill)](const StatusOr<T>& result) {
      if (!result.ok()) return rpc.Finish(result.status());
      rpc.Finish(RunWithBudget(BudgetOf(*result),
                               [&]() -> Status { return fill(*result, rpc.response()); }));
    };
  }

 private:
  template <typename T>
  static Budget* BudgetOf(const T& result) {
    if constexpr (requires { result.memory; }) {
      return result.memory == nullptr ? nullptr : result.memory->budget();
    } else if constexpr (requires { result.groups_result; }) {
      return BudgetOf(result.groups_result);
    } else {
      return nullptr;
    }
  }

  Call* call_;
  const Context* context_;
  TimePoint started_at_;
};

// One of Qdrant's services. Thread-safe once all methods are added.
class QdrantService final : public ClientService {
 public:
  QdrantService(std::string name, std::shared_ptr<const Context> context)
      : ClientService(std::move(name), context->grpc), context_(std::move(context)) {}

  // Registers the method `name`. If `handler` returns an error, the service finishes the call with
  // that error. Otherwise `handler` must finish the call itself, possibly asynchronously.
  template <typename Request, typename Response>
  void Add(std::string_view name,
           Status (*handler)(Rpc<Request, Response>, const gateway::RequestOptions&)) {
    AddClientMethod<Request, Response>(
        name, [this, handler](net::UnaryCall<Request, Response>* call) {
          const Rpc<Request, Response> rpc(call, context_.get());
          const StatusOr<gateway::RequestOptions> options = rpc.Options();
          const Status status = options.ok() ? handler(rpc, *options) : options.status();
          if (!status.ok()) rpc.Finish(status);
        });
  }

 private:
  const std::shared_ptr<const Context> context_;
};

// Each function registers the methods of one service.
void AddPointMethods(QdrantService* service);
void AddCollectionMethods(QdrantService* service);
void AddSnapshotMethods(QdrantService* service);

}  // namespace vectron::api::qdrant_grpc
