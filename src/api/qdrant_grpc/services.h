#pragma once

#include <memory>
#include <vector>

#include "api/grpc/grpc_service.h"
#include "base/clock.h"

namespace vectron::backup {
class BackupService;
}

namespace vectron::api::qdrant_grpc {

struct ServiceOptions {
  GrpcServiceOptions grpc;
  Duration default_timeout;  // For requests that have neither a deadline nor a `timeout` field.
  backup::BackupService* backups = nullptr;  // Required. Must outlive the services.
};

// Creates the services of Qdrant's gRPC API, which behave like the REST API (docs/adr/0065). Serve
// them with a net::GrpcServer whose message_bytes_max is Limits::request_bytes_max. Methods for
// unsupported features are not registered, so the server returns UNIMPLEMENTED for them.
std::vector<std::unique_ptr<net::Service>> MakeServices(const ServiceOptions& options);

}  // namespace vectron::api::qdrant_grpc
