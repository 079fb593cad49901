#pragma once

#include "auth/access_control.h"
#include "net/grpc/server_call.h"

namespace vectron::api {

// Returns the parts of a gRPC call's metadata that authentication needs. The result points into
// `head`.
inline auth::RequestHead RequestHeadOf(const net::CallHead& head) {
  return {head.api_key, head.authorization, head.method, head.peer_address};
}

}  // namespace vectron::api
