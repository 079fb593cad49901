#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "data_set.h"
#include "index/vector_index.h"

namespace vectron::bench {

// Search latency when rescoring reads vectors from disk (IndexOptions::vectors_dir). Times are
// medians over the queries, in wall time so that they include I/O waits.
struct DiskTimes {
  uint32_t ef = 0;
  double memory_recall = 0;
  double disk_recall = 0;
  double memory_us = 0;
  double warm_us = 0;  // The vectors are in the page cache.
  double cold_us = 0;  // No vector is in the page cache.
};

// Compares `index` with a copy whose vectors are stored in `dir`. Writes a temporary checkpoint to
// `dir`.
StatusOr<std::vector<DiskTimes>> MeasureOnDisk(const DataSet& data, index::VectorIndex& index,
                                               const std::string& dir);
void PrintDiskTimes(const std::vector<DiskTimes>& times);

}  // namespace vectron::bench
