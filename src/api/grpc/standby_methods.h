#pragma once

#include <memory>

#include "api/grpc/grpc_service.h"
#include "standby/standby_service.h"

namespace vectron::api {

// Creates the service vectron.peer.Standby, which authorizes each call and passes it to `standby`.
// That must outlive the result.
std::unique_ptr<net::Service> MakeStandbyMethods(const GrpcServiceOptions& options,
                                                 standby::StandbyService* standby);

}  // namespace vectron::api
