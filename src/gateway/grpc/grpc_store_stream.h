#pragma once

#include <memory>

#include "gateway/grpc/grpc_service.h"
#include "rpc/server_call.h"

namespace vectron::gateway {

// Creates the handler for one StoreVectors call.
std::shared_ptr<rpc::CallHandler> MakeStoreStream(const GrpcServiceOptions& options);

}  // namespace vectron::gateway
