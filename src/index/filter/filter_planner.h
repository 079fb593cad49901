#pragma once

#include <cstddef>
#include <cstdint>

#include "index/filter/plan_costs.h"
#include "index/filter/slot_filter.h"
#include "index/vector_index.h"

namespace vectron::index {

// The planner's input: statistics of one filtered search.
struct FilterStats {
  uint64_t matches = 0;            // Estimated number of matches.
  uint64_t node_count = 1;         // Number of nodes in the graph.
  size_t ef = 1;                   // Approximate number of matches to collect.
  uint32_t degree = 32;            // Links per node.
  size_t row_bytes = 128;          // Size of the code or vector used for distances.
  bool has_bitmap_filter = false;  // Whether matches can be listed without testing every vector.
  // Fraction of the matches' neighbors that also match, or 0 if not sampled. It exceeds the global
  // selectivity if the matches are clustered.
  double local_selectivity = 0;
};

// Returns true if there are so few matches that a scan is cheapest on any hardware. A graph search
// would compute as many distances, with random memory access.
bool HasFewMatches(const FilterStats& stats);

// Assuming that the matches are clustered, returns true if there are enough of them for a graph
// search to find the nearest ones.
bool HasEnoughMatchesForClusteredSearch(const FilterStats& stats);

// Returns the cheapest plan that is expected to find the matches. Only the ratios of the costs
// matter; see docs/adr/0012.
FilterPlan ChoosePlan(const FilterStats& stats, const PlanCosts& costs);

// A probe is a short graph search that determines whether most nodes near the query match the
// filter. It expands at least this many nodes.
inline constexpr size_t kProbeNodesMin = 4;
// Returns how many nodes to expand in a probe before running `plan`, or 0 if a probe would cost
// more than it can save. The more expensive `plan` is, the larger the probe. If most nodes near the
// query match, inline filtering (an ordinary graph search that returns only matches) is much
// cheaper than `plan`, regardless of the global selectivity.
size_t NodesToProbe(FilterPlan plan, const FilterStats& stats, const PlanCosts& costs);

// Estimates FilterStats::local_selectivity from a sample of matches, at a small fraction of the
// cost of testing every vector. Returns 0 if the sample is too small, if a sampled match has no
// matching neighbor, or if the estimate is too low for a graph search to be reliable.
double SampleLocalSelectivity(const Graph& graph, SlotFilter& filter, uint64_t slot_count);

// Returns the estimated cost of `plan`, in nanoseconds.
double CostOf(FilterPlan plan, const FilterStats& stats, const PlanCosts& costs);

}  // namespace vectron::index
