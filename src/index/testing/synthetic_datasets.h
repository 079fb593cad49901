#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/random.h"
#include "model/collection.h"

// Seeded synthetic datasets that imitate real workloads. Used by tests and by bench/.

namespace vectron::index::testing {

struct SyntheticDataset {
  Metric metric = Metric::kL2;
  size_t dimension = 0;
  uint32_t k = 10;  // Number of neighbors per query.
  std::vector<float> base;
  std::vector<float> queries;
  // Indexes of the base rows that are outliers. May be empty.
  std::vector<uint32_t> outliers;

  size_t count() const { return base.size() / dimension; }
  std::span<const float> Row(size_t i) const { return {&base[i * dimension], dimension}; }
  std::span<const float> Query(size_t i) const { return {&queries[i * dimension], dimension}; }
};

struct DatasetGenerator {
  std::string_view name;
  std::string_view description;
  SyntheticDataset (*make)(size_t count, size_t query_count, Random& random);
};

std::span<const DatasetGenerator> DatasetGenerators();

// Generates the named dataset. Both counts must be at least 1. For an unknown name, returns
// INVALID_ARGUMENT with a list of the valid names.
StatusOr<SyntheticDataset> GenerateDataset(std::string_view name, size_t count, size_t query_count,
                                           uint64_t seed);

// Returns a sample from the standard normal distribution.
double Normal(Random& random);

}  // namespace vectron::index::testing
