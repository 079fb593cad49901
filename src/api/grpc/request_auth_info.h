#pragma once

#include "auth/access_control.h"
#include "net/grpc/server_call.h"

namespace vectron::api {

// Returns the parts of a gRPC call's metadata that authentication needs. The result points into
// `metadata`.
inline auth::RequestAuthInfo ToRequestAuthInfo(const net::CallMetadata& metadata) {
  return {metadata.api_key, metadata.authorization, metadata.method, metadata.peer_address};
}

}  // namespace vectron::api
