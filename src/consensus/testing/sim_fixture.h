#pragma once

#include <gtest/gtest.h>

#include <cstdlib>
#include <functional>
#include <optional>
#include <string>

#include "base/logging.h"
#include "consensus/testing/sim_cluster.h"

namespace vectron::testing {

// Test fixture that disables logging, because simulated faults would flood the output.
class SimTest : public ::testing::Test {
 protected:
  SimTest() { EXPECT_TRUE(SetUpLogging("off").ok()); }
  ~SimTest() override { EXPECT_TRUE(SetUpLogging("warn").ok()); }

  static SimCluster::Options Nodes(int count) {
    SimCluster::Options options;
    options.node_count = count;
    return options;
  }
};

// Calls `run` once per seed. `run` returns a description of the failure, or nullopt on success.
//
// The seeds 1 to `seed_count` are divided into `part_count` parts, so that several tests can run
// them in parallel. This call runs only the seeds in part number `part`, counting from 0. To use
// other seeds, set the environment variable VECTRON_SEEDS to one seed ("7") or a range ("1-500").
inline void ForEachSeed(uint64_t part, uint64_t part_count, uint64_t seed_count,
                        const std::function<std::optional<std::string>(uint64_t seed)>& run) {
  uint64_t first = 1;
  uint64_t last = seed_count;
  if (const char* const seed_range = std::getenv("VECTRON_SEEDS")) {
    char* end = nullptr;
    first = std::strtoull(seed_range, &end, 10);
    last = *end == '-' ? std::strtoull(end + 1, nullptr, 10) : first;
  }
  for (uint64_t seed = first + part; seed <= last; seed += part_count) {
    const std::optional<std::string> failure = run(seed);
    EXPECT_FALSE(failure.has_value()) << "VECTRON_SEEDS=" << seed << ": " << *failure;
  }
}

}  // namespace vectron::testing
