#pragma once

#include <memory>

#include "api/grpc/grpc_service.h"
#include "net/grpc/server_call.h"

namespace vectron::api {

// Creates the handler for one StoreVectors call.
std::shared_ptr<net::CallHandler> MakeStoreStream(const GrpcServiceOptions& options);

}  // namespace vectron::api
