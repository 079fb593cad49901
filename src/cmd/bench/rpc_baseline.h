#pragma once

#include <string>

#include "cmd/bench/load.h"
#include "common/error.h"

namespace vectron::cmd {

struct RpcBaselineOptions {
  std::string server;
  LoadOptions load;
  bool quiet = false;
};

// Measures the fixed cost of an RPC by calling the server's health check, and prints the result to
// stdout as JSON.
Status RunRpcBaseline(const RpcBaselineOptions& options);

}  // namespace vectron::cmd
