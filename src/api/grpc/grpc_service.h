#pragma once

#include <memory>

#include "auth/access_control.h"
#include "base/runtime.h"
#include "model/limits.h"

namespace vectron::net {
class Service;
}

namespace vectron::api {

struct GrpcServiceOptions {
  // `access` and `runtime` are not owned and must outlive the service.
  auth::AccessControl* access = nullptr;
  Runtime* runtime = nullptr;
  Limits limits;
  // The maximum number of unacknowledged write requests in one StoreVectors streaming RPC.
  size_t stream_writes_max = 8;
  // Limits on the memory and CPU work used to decode one request. See gateway::DecodeScope.
  Budget::Options decode_budget = {};
};

// Creates the vectron.v1.Vectron service (proto/vectron/v1/vectron.proto), which converts each RPC
// into a call to the Gateway, the component that routes requests to shards. Serve it with a
// net::GrpcServer whose message_bytes_max equals options.limits.request_bytes_max.
std::unique_ptr<net::Service> MakeGrpcService(const GrpcServiceOptions& options);

}  // namespace vectron::api
