#pragma once

#include <memory>

#include "common/clock.h"
#include "common/limits.h"
#include "gateway/gateway.h"

namespace vectron::rpc {
class Service;
}

namespace vectron::gateway {

struct GrpcServiceOptions {
  // Not owned. Must outlive the service.
  Gateway* gateway = nullptr;
  const Clock* clock = nullptr;
  Limits limits;
  // The maximum number of concurrent writes per StoreVectors stream.
  size_t stream_writes_max = 8;
  Budget::Options decode_budget = {};  // Per request. See DecodeScope.
};

// Creates the vectron.v1.Vectron service (proto/vectron/v1/vectron.proto), which translates between
// messages and Gateway calls. Serve it with an rpc::GrpcServer whose message_bytes_max is
// Limits::request_bytes_max.
std::unique_ptr<rpc::Service> MakeGrpcService(const GrpcServiceOptions& options);

}  // namespace vectron::gateway
