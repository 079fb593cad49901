#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "load.h"

namespace vectron::bench {

struct SearchOptions {
  std::string server;
  std::string collection;
  std::string query_path;         // .fvecs or .bvecs
  std::string ground_truth_path;  // .ivecs; empty: recall is not measured
  uint64_t query_count = 0;       // use only the first N queries; 0: all
  uint32_t k = 10;
  uint32_t ef = 0;  // 0: the collection's default
  bool exact = false;
  bool with_payload = false;
  // If neither `load.op_count` nor `load.duration` is set, each query runs once.
  LoadOptions load;
  uint64_t warm_up_count = 0;  // unmeasured searches to run first
  std::chrono::milliseconds timeout{30'000};

  std::vector<uint32_t> ef_sweep;  // ef values to measure in turn, instead of `ef`
  double target_recall = 0;        // if not 0, measure at the smallest ef that reaches this recall
  std::string dump_path;           // output file for the result ids and scores, as JSON Lines
  bool quiet = false;
};

// Runs the search benchmark and prints the measurements to stdout as JSON. If any search failed,
// still prints them and then returns an error. Also fails if the target recall cannot be reached.
Status RunSearch(const SearchOptions& options);

}  // namespace vectron::bench
