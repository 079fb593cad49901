#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::cli {

struct VerifyOptions {
  std::string server;
  std::string collection;
  std::string input_path;  // the file that was ingested
  std::vector<std::string> ack_log_paths;
  bool payload = false;         // ingested with payloads
  uint32_t search_count = 200;  // acknowledged points to search for by their own vector
  uint64_t seed = 1;            // seed for choosing those points
  bool quiet = false;
};

// Reads the whole collection and checks it against the log written by `bench ingest`: every
// acknowledged point must be present with a bit-identical vector and payload, sampled points must
// be found by searching for their own vector, and no point may exist that was never sent. Prints
// the counts to stdout as JSON, then returns an error if any check failed.
Status RunVerify(const VerifyOptions& options);

}  // namespace vectron::cli
