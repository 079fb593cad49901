#pragma once

#include <absl/synchronization/mutex.h>
#include <google/rpc/error_details.pb.h>
#include <grpcpp/grpcpp.h>

#include <chrono>
#include <memory>
#include <string>

#include "base/error.h"
#include "base/runtime.h"
#include "net/grpc/status.h"

// Helpers for grpc++, the independent client that the tests run against our server.

namespace vectron::net {

// Creates a plaintext channel to HOST:PORT that has its own connection.
inline std::shared_ptr<grpc::Channel> MakeGrpcppChannel(const std::string& address) {
  // Debian's Abseil detects deadlocks, which slows down every lock that gRPC takes.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(256 << 20);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 50);
  // Despite its name, this is the timeout of one connection attempt.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 5'000);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1'000);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  return grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments);
}

inline void SetTimeout(std::chrono::milliseconds timeout, grpc::ClientContext* context) {
  const std::chrono::milliseconds now(SystemRuntime().WallTimeMs());
  context->set_deadline(std::chrono::system_clock::time_point(now + timeout));
}

inline Status FromGrpcStatus(const grpc::Status& status) {
  return FromGrpcStatus(GrpcStatus{static_cast<absl::StatusCode>(status.error_code()),
                                   status.error_message(), status.error_details()});
}

// Unpacks the status detail that has the type of `detail_message`. Returns false if there is none.
inline bool FindDetail(const grpc::Status& status, google::protobuf::Message* detail_message) {
  google::rpc::Status rpc_status;
  if (!rpc_status.ParseFromString(status.error_details())) return false;
  for (const google::protobuf::Any& detail : rpc_status.details()) {
    if (detail.UnpackTo(detail_message)) return true;
  }
  return false;
}

}  // namespace vectron::net
