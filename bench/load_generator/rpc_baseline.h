#pragma once

#include <string>

#include "base/error.h"
#include "load.h"

namespace vectron::bench {

struct RpcBaselineOptions {
  std::string server;
  LoadOptions load;
  bool quiet = false;
};

// Measures the fixed cost of an RPC by calling the server's health check, and prints the result to
// stdout as JSON.
Status RunRpcBaseline(const RpcBaselineOptions& options);

}  // namespace vectron::bench
