#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "index/common/example_search.h"
#include "index/common/live_numbers.h"
#include "index/common/search_options.h"
#include "index/ivf/ivf_directory.h"
#include "index/ivf/ivf_edits.h"
#include "index/ivf/ivf_tree.h"

namespace vectron::index {

// Vectors that wait to be inserted. Searches compare all of them.
struct IvfBatch {
  std::vector<Number> numbers;  // They count as members.
  std::vector<float> values;
};

// An IVF index at one moment. Immutable.
struct IvfState {
  std::shared_ptr<const IvfTree> tree;
  std::vector<std::shared_ptr<const IvfBatch>> batches;  // Oldest first.
  std::shared_ptr<IvfDirectory> directory = nullptr;     // Shared by all states. May be null.
  IvfEdits edits = {};
};

// The points that a search may return. The index must have those of them that have a vector.
struct IvfScope {
  const VectorSource* source = nullptr;  // Has their vectors, by number.
  const LiveNumbers* live = nullptr;
  const NumberSet* selected = nullptr;  // Some live numbers, or null for all.
  uint64_t vector_count = 0;            // The live numbers that have a vector.
};

// Like Hnsw::Search. The labels of the hits are numbers, and their distances are always
// exact. Ignores the options that refer to slots or to the graph.
//
// It translates `options.effort` into a recall target, and reads the nearest lists until the
// StoppingRule for that target is met. It then reads the vectors whose estimates could be among the
// best. If the scope is tiny, or with `options.exact`, it reads all vectors.
//
// If the last hit ties with other vectors and `options.label_less` is set, it reads all of those to
// choose among them, but stops at about 65,000.
StatusOr<std::vector<Hit>> SearchIvf(const IvfState& state, const IvfScope& scope,
                                     std::span<const float> query, const SearchOptions& options);

// Like the overload for a Hnsw.
StatusOr<std::vector<ScoredHit>> SearchByExamples(const IvfState& state, const IvfScope& scope,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

}  // namespace vectron::index
