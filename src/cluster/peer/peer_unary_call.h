#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/error.h"
#include "cluster/peer/convert.h"
#include "net/grpc/server_call.h"
#include "net/grpc/service.h"
#include "net/grpc/status.h"

namespace vectron::cluster {

// The server side of a unary gRPC call whose request and response may be plain C++ structs
// instead of protobuf messages. The functions in convert.h serialize them.
template <typename Request, typename Response>
class PeerUnaryCall final : public net::CallHandler {
 public:
  // The handler of the RPC method. It may respond later and from any thread: `call` stays valid
  // until the handler calls call->Finish.
  using Serve = std::function<void(PeerUnaryCall* call, Request request)>;

  // `serve` must outlive the call.
  explicit PeerUnaryCall(const Serve* serve) : serve_(*serve) {}

  // True if the handler may do its work on the current network thread instead of offloading it,
  // because no other call is waiting for that thread.
  bool may_run_inline() const { return may_run_inline_; }
  Deadline deadline() const { return deadline_; }
  const std::string& cluster_id() const { return call_->cluster_id(); }
  // Set when the call is cancelled.
  const std::atomic<bool>& cancelled() const { return cancelled_; }

  void Finish(const StatusOr<Response>& response) {
    if (!response.ok()) return call_->Finish(net::ToGrpcStatus(response.status()));
    call_->WriteAndFinish(Encode(*response));
  }

  void OnStart(net::ServerCall* call) override {
    call_ = call;
    deadline_ = call->DeadlineFromNow();
    call->Read(&bytes_);
  }
  void OnRead(bool ok, bool may_run_inline) override {
    may_run_inline_ = may_run_inline;
    if (!ok) return Finish(InvalidArgument("the call has no request message"));
    StatusOr<Request> request = Decode<Request>(bytes_);
    std::string().swap(bytes_);
    if (!request.ok()) return Finish(request.status());
    serve_(this, *std::move(request));
  }
  void OnCancelled() override { cancelled_.store(true, std::memory_order_relaxed); }

 private:
  const Serve& serve_;
  net::ServerCall* call_ = nullptr;
  bool may_run_inline_ = false;
  Deadline deadline_ = kNoDeadline;
  std::atomic<bool> cancelled_{false};
  std::string bytes_;
};

// A gRPC service with unary methods that take and return plain structs. See PeerUnaryCall.
class PeerUnaryService : public net::Service {
 protected:
  using net::Service::Service;

  template <typename Request, typename Response>
  void AddUnaryMethod(std::string_view method,
                      std::function<void(PeerUnaryCall<Request, Response>*, Request)> serve) {
    AddMethod(method, [serve = std::move(serve)] {
      return std::make_shared<PeerUnaryCall<Request, Response>>(&serve);
    });
  }
};

}  // namespace vectron::cluster
