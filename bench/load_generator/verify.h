#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::bench {

struct VerifyOptions {
  std::string server;
  std::string collection;
  std::string input_path;  // the file that was ingested
  std::vector<std::string> ack_log_paths;
  bool payload = false;         // whether the points were ingested with payloads
  uint32_t search_count = 200;  // how many acknowledged points to search for by their own vector
  uint64_t seed = 1;            // seed for choosing those points
  bool quiet = false;
};

// Reads the whole collection and checks it against the acknowledgment logs of `bench ingest`:
// - Every acknowledged point must be present, with a bit-identical vector and payload.
// - Each point of a random sample must be found by a search for its own vector. (A graph
//   search is approximate, so it must find 99% of the sample.)
// - No point may exist that was never sent.
// Prints a summary to stdout as JSON, then returns an error if any check failed.
Status RunVerify(const VerifyOptions& options);

}  // namespace vectron::bench
