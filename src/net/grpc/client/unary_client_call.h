#pragma once

#include <absl/functional/any_invocable.h>

#include <string>
#include <utility>

#include "net/grpc/client/client_call.h"

namespace vectron::net {

// A unary gRPC call. The request and the response are passed as serialized protobuf messages.
class UnaryClientCall final : public ClientCall {
 public:
  // Called exactly once. `response` is valid only if the status is OK.
  using Done = absl::AnyInvocable<void(CallOutcome outcome, std::string response)>;

  UnaryClientCall(const Options& options, std::string request, Done done)
      : ClientCall(options), request_(std::move(request)), done_(std::move(done)) {}

 private:
  Next TakeNextMessage(std::string* message) override {
    *message = std::move(request_);
    return Next::kLastMessage;
  }
  void OnMessage(std::string message) override {
    response_ = std::move(message);
    has_response_ = true;
  }
  void OnEnd(CallOutcome outcome) override {
    if (outcome.status.ok() && !has_response_) {
      outcome.status = {absl::StatusCode::kInternal,
                        "the call succeeded without a response message"};
    }
    done_(std::move(outcome), std::move(response_));
  }

  std::string request_;
  std::string response_;
  bool has_response_ = false;
  Done done_;
};

}  // namespace vectron::net
