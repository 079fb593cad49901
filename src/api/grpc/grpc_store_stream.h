#pragma once

#include <memory>

#include "api/grpc/grpc_service.h"
#include "net/grpc/server_call.h"

namespace vectron::api {

// Creates the handler for one call of StoreVectors, the bidirectional streaming RPC that writes
// points.
std::shared_ptr<net::CallHandler> MakeStoreVectorsHandler(const GrpcServiceOptions& options);

}  // namespace vectron::api
