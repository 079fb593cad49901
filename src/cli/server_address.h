#pragma once

#include <string>

#include "base/error.h"

// The server that a command uses if its flags name none. VECTRON_URL gives its REST address, and
// VECTRON_GRPC its gRPC address. If only the other protocol's variable is set, the address is
// derived from it. That fails with INVALID_ARGUMENT unless it has the default port, because the
// default port may then belong to another server.

namespace vectron::cli {

// Returns HOST:PORT.
StatusOr<std::string> DefaultGrpcAddress();
// Returns a URL, or HOST:PORT.
StatusOr<std::string> DefaultRestAddress();

}  // namespace vectron::cli
