#pragma once

#include "auth/access_control.h"
#include "net/grpc/server_call.h"

namespace vectron::api {

// Returns the parts of a gRPC call's metadata that authentication needs. The result points into
// the arguments.
inline auth::RequestAuthInfo ToRequestAuthInfo(const net::CallMetadata& metadata,
                                               std::string_view request_id) {
  return {.api_key = metadata.api_key,
          .authorization = metadata.authorization,
          .operation = metadata.method,
          .peer = metadata.peer_address,
          .request_id = request_id,
          .traceparent = metadata.traceparent};
}

}  // namespace vectron::api
