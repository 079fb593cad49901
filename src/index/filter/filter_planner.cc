#include "index/filter/filter_planner.h"

#include <algorithm>
#include <vector>

namespace vectron::index {
namespace {

// Cost of reading one match from the bitmap during a scan, in nanoseconds.
constexpr double kScanMatchCost = 5;
// About half of the matching neighbors that a search encounters were already visited, so it must
// test twice as many neighbors to find a given number of new matches.
constexpr double kRevisitFactor = 2;
// Cost of expanding a node, relative to an unfiltered search. Inline filtering also tests the
// neighbors against the filter and inserts them into the results. A two-hop search computes more
// distances: for each expanded node, it collects up to `degree` unvisited matches from the node's
// neighbors and their neighbors (ACORN-1).
constexpr double kInlineExpandFactor = 1.3;
constexpr double kTwoHopExpandFactor = 2.5;
// Minimum expected number of matches within two hops of a node for the two-hop plan. With fewer,
// the subgraph of matches is too disconnected.
constexpr double kTwoHopMatchesMin = 28;

double Selectivity(const FilterStats& stats) {
  const double node_count = static_cast<double>(std::max<uint64_t>(stats.node_count, 1));
  return std::min(static_cast<double>(std::max<uint64_t>(stats.matches, 1)) / node_count, 1.0);
}

// Below this selectivity, even clustered matches are so fragmented that a graph search misses some.
constexpr double kClusteredSelectivityMin = 0.005;
// Minimum number of matches for a graph search over clustered matches. With fewer matches, the
// search samples too few start nodes to reach a small separate cluster, which may contain the
// nearest matches.
constexpr uint64_t kClusteredCountMin = 1600;

// Returns the selectivity that a traversal of the matches encounters.
double EffectiveSelectivity(const FilterStats& stats) {
  const double selectivity = Selectivity(stats);
  return HasEnoughMatchesForClusteredSearch(stats) ? std::max(selectivity, stats.local_selectivity)
                                                   : selectivity;
}

}  // namespace

double SampleLocalSelectivity(const Graph& graph, SlotFilter& filter, uint64_t slot_count) {
  constexpr size_t kSampleSize = 16;
  constexpr size_t kSampleSizeMin = 3;
  constexpr uint64_t kSlotDivisor = 64;  // Test at most 1/64 of the slots.
  // If a smaller fraction of the neighbors match, a graph search misses some distant matches.
  constexpr double kLocalSelectivityMin = 0.2;
  std::vector<Slot> matches;
  filter.Sample(slot_count, kSampleSize, slot_count / kSlotDivisor, &matches);
  if (matches.size() < kSampleSizeMin) return 0;
  std::vector<Slot> neighbors;
  size_t checked_count = 0;
  size_t passed = 0;
  for (const Slot match : matches) {
    if (!(graph.State(match) & Graph::kIndexed)) continue;
    graph.CopyLinks(match, 0, &neighbors);
    const size_t passed_before = passed;
    for (const Slot neighbor : neighbors) {
      if (neighbor >= slot_count) continue;
      ++checked_count;
      passed += filter.Passes(neighbor);
    }
    if (passed == passed_before) return 0;  // This match is isolated.
  }
  const double fraction =
      checked_count > 0 ? static_cast<double>(passed) / static_cast<double>(checked_count) : 0;
  return fraction >= kLocalSelectivityMin ? fraction : 0;
}

double CostOf(FilterPlan plan, const FilterStats& stats, const PlanCosts& costs) {
  const double matches = static_cast<double>(std::max<uint64_t>(stats.matches, 1));
  const double node_count = static_cast<double>(std::max<uint64_t>(stats.node_count, 1));
  const double ef = static_cast<double>(stats.ef);
  const double degree = stats.degree;
  switch (plan) {
    case FilterPlan::kScan: {
      const double row = costs.ScanCostPerRow(matches * static_cast<double>(stats.row_bytes));
      return (stats.has_bitmap_filter ? 0 : node_count * costs.filter_check) +
             matches * (kScanMatchCost + row);
    }
    case FilterPlan::kTwoHop: {
      const double checked_count =
          std::min(kRevisitFactor * degree / EffectiveSelectivity(stats), degree * degree);
      return ef * (kTwoHopExpandFactor * costs.expand + checked_count * costs.filter_check);
    }
    case FilterPlan::kInline:
    case FilterPlan::kAuto:
      break;
  }
  return std::min(ef / Selectivity(stats), node_count) * kInlineExpandFactor * costs.expand;
}

bool HasEnoughMatchesForClusteredSearch(const FilterStats& stats) {
  return stats.matches >= kClusteredCountMin && Selectivity(stats) >= kClusteredSelectivityMin;
}

size_t NodesToProbe(FilterPlan plan, const FilterStats& stats, const PlanCosts& costs) {
  // The probe is a short graph search that checks whether most nodes near the query match.
  constexpr double kDivisor = 32;  // Spend 1/32 of the plan's cost on the probe.
  // Skip the probe if the plan costs less than this many node expansions, because the descent
  // through the upper layers alone would cost about a dozen expansions.
  constexpr double kPlanNodesMin = 160;
  if (plan == FilterPlan::kInline) return kProbeNodesMin;
  const double ef = static_cast<double>(stats.ef);
  const double nodes = CostOf(plan, stats, costs) / (kInlineExpandFactor * costs.expand);
  if (nodes < std::max(ef, kPlanNodesMin)) return 0;
  if (stats.has_bitmap_filter) return kProbeNodesMin;
  return std::max(static_cast<size_t>(std::min(nodes / kDivisor, ef)), kProbeNodesMin);
}

bool HasFewMatches(const FilterStats& stats) {
  // Distance computations per expanded node in a graph search.
  constexpr uint64_t kDistancesPerNode = 8;
  return stats.has_bitmap_filter && stats.matches <= kDistancesPerNode * stats.ef;
}

FilterPlan ChoosePlan(const FilterStats& stats, const PlanCosts& costs) {
  const double within_two_hops = EffectiveSelectivity(stats) * stats.degree * stats.degree;
  FilterPlan best = FilterPlan::kScan;
  for (const FilterPlan plan : {FilterPlan::kTwoHop, FilterPlan::kInline}) {
    if (plan == FilterPlan::kTwoHop && within_two_hops < kTwoHopMatchesMin) continue;
    if (CostOf(plan, stats, costs) < CostOf(best, stats, costs)) best = plan;
  }
  return best;
}

}  // namespace vectron::index
