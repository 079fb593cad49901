#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "texmex.h"

namespace vectron::bench {

struct GroundTruthOptions {
  std::string base_path;   // .fvecs or .bvecs
  std::string query_path;  // .fvecs or .bvecs
  std::string out_path;    // .ivecs
  Metric metric = Metric::kL2;
  uint32_t k = 100;
  int thread_count = 0;  // 0: one per core
  bool quiet = false;
};

// Returns the exact k nearest rows of `base` for each row of `queries`, nearest first, with ties
// broken by row number. Distances that single precision cannot distinguish are compared in double
// precision.
StatusOr<std::vector<std::vector<int32_t>>> ExactNeighbors(const VectorFile& base,
                                                           const VectorFile& queries,
                                                           const GroundTruthOptions& options);

// Opens and validates the input files, computes the neighbors and writes them to
// `options.out_path`.
Status ComputeGroundTruth(const GroundTruthOptions& options);

}  // namespace vectron::bench
