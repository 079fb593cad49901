#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "contender.h"

namespace vectron::bench {

struct CheckpointTimes {
  uint64_t size_bytes = 0;
  double write_seconds = 0;
  double load_seconds = 0;  // Median over the benchmark's repetitions (IndexReport::rounds).
};

// Results of index_bench for one data set. `contenders` holds the indexes being compared: first
// Vectron's, and then hnswlib's unless it was skipped.
struct IndexReport {
  std::string name;  // Name of the data set.
  size_t vectors = 0;
  size_t queries = 0;
  size_t dimension = 0;
  uint32_t k = kTopK;
  std::string metric;
  std::string isa;  // Instruction set of Vectron's kernels.
  BuildOptions build;
  int rounds = 0;
  int search_threads = 0;
  std::vector<Contender> contenders;
  std::optional<CheckpointTimes> checkpoint;
};

void PrintTables(const IndexReport& report);
// Prints one line of recall results per data set.
void PrintSummary(const std::vector<IndexReport>& reports);
// Formats the reports as JSON: an object for a single report, otherwise an array. README.md
// describes the fields.
std::string ReportsJson(const std::vector<IndexReport>& reports);

}  // namespace vectron::bench
