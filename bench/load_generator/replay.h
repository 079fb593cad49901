#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"

namespace vectron::bench {

// Both files are sequences of records, in this machine's byte order.
struct ReplayOptions {
  std::vector<std::string> servers;  // HOST:PORT. The clients are spread over them.
  std::string method;                // "/package.Service/Method"
  // Each record is a uint32 size and a serialized request.
  std::string input_path;
  // Each record has the int64 CLOCK_MONOTONIC nanoseconds at which a call was due and ended, the
  // int64 nanoseconds by which an idle client sent it late, a uint32 gRPC status code, a uint32
  // size, and the serialized response or the error message.
  std::string output_path;
  int client_count = 1;
  uint64_t call_count = 1;  // Call i sends request i modulo their number.
  // With 0, the loop is closed: a call is due when a client is free. Otherwise it is open: this
  // many calls are due each second, and one that has waited 2 s for a free client fails.
  double rate = 0;
};

// Sends prepared requests to a unary method of any gRPC server, without TLS.
// One thread serves all clients and decodes nothing, to take little CPU time from a server on the
// same machine. A call that fails or takes over 10 s is recorded as failed, and is not an error.
Status RunReplay(const ReplayOptions& options);

}  // namespace vectron::bench
