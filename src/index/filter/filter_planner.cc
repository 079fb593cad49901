#include "index/filter/filter_planner.h"

#include <algorithm>
#include <vector>

namespace vectron::index {
namespace {

// Cost of reading one match from the bitmap during a scan, in nanoseconds.
constexpr double kScanMatch = 5;
// For each unvisited matching neighbor, a search also encounters one that it has visited.
constexpr double kMetPart = 2;
// Cost of expanding a node, relative to an unfiltered search. Inline filtering also tests the
// neighbors and inserts them into the results. A two-hop search evaluates more new neighbors,
// because it gathers them until it has a full list.
constexpr double kCollectExpansions = 1.3;
constexpr double kTwoHopExpansions = 2.5;
// With fewer matches within two hops, the subgraph of matches becomes too disconnected.
constexpr double kTwoHopMatchesMin = 28;

double Selectivity(const FilterTask& task) {
  const double linked = static_cast<double>(std::max<uint64_t>(task.linked, 1));
  return std::min(static_cast<double>(std::max<uint64_t>(task.matches, 1)) / linked, 1.0);
}

// Below this selectivity, even clustered matches are so fragmented that a graph search misses some.
constexpr double kTogetherMin = 0.005;
// With fewer matches, too few seeds are sampled to cover a small separate cluster, which may
// contain the nearest ones.
constexpr uint64_t kTogetherCountMin = 1600;

// Returns the selectivity that a traversal of the matches encounters.
double SelectivityAround(const FilterTask& task) {
  const double selectivity = Selectivity(task);
  return IsWalkableTogether(task) ? std::max(selectivity, task.around) : selectivity;
}

}  // namespace

double PartAround(const Graph& graph, SlotFilter& filter, uint64_t slot_count,
                  const WalkLimit& limit) {
  constexpr size_t kMatches = 16;
  constexpr size_t kMatchesMin = 3;
  constexpr uint64_t kPart = 64;      // Test at most 1/64 of the slots.
  constexpr double kPassedMin = 0.2;  // Below this, a graph search misses some distant matches.
  std::vector<Slot> matches;
  filter.Sample(slot_count, kMatches, slot_count / kPart, limit, &matches);
  if (matches.size() < kMatchesMin) return 0;
  std::vector<Slot> neighbours;
  size_t asked = 0;
  size_t passed = 0;
  for (const Slot match : matches) {
    if (!(graph.State(match) & Graph::kLinked)) continue;
    graph.CopyLinks(match, 0, &neighbours);
    const size_t passed_before = passed;
    for (const Slot neighbour : neighbours) {
      if (neighbour >= slot_count) continue;
      ++asked;
      passed += filter.Passes(neighbour);
    }
    if (passed == passed_before) return 0;  // This match is isolated.
  }
  const double part = asked > 0 ? static_cast<double>(passed) / static_cast<double>(asked) : 0;
  return part >= kPassedMin ? part : 0;
}

double CostOf(FilterPlan plan, const FilterTask& task, const PlanCosts& costs) {
  const double matches = static_cast<double>(std::max<uint64_t>(task.matches, 1));
  const double linked = static_cast<double>(std::max<uint64_t>(task.linked, 1));
  const double ef = static_cast<double>(task.ef);
  const double degree = task.degree;
  switch (plan) {
    case FilterPlan::kScan: {
      const double row = costs.ScanRow(matches * static_cast<double>(task.row_bytes));
      return (task.listed ? 0 : linked * costs.ask) + matches * (kScanMatch + row);
    }
    case FilterPlan::kTwoHop: {
      const double asked = std::min(kMetPart * degree / SelectivityAround(task), degree * degree);
      return ef * (kTwoHopExpansions * costs.expand + asked * costs.ask);
    }
    case FilterPlan::kCollect:
    case FilterPlan::kAuto:
      break;
  }
  return std::min(ef / Selectivity(task), linked) * kCollectExpansions * costs.expand;
}

bool IsWalkableTogether(const FilterTask& task) {
  return task.matches >= kTogetherCountMin && Selectivity(task) >= kTogetherMin;
}

size_t NodesToLookAt(FilterPlan plan, const FilterTask& task, const PlanCosts& costs) {
  constexpr double kPart = 32;  // Spend 1/32 of the plan's cost on probing.
  // Descending to the start node costs about a dozen expansions.
  constexpr double kPlanNodesMin = 160;
  if (plan == FilterPlan::kCollect) return kNodesToTell;
  const double ef = static_cast<double>(task.ef);
  const double nodes = CostOf(plan, task, costs) / (kCollectExpansions * costs.expand);
  if (nodes < std::max(ef, kPlanNodesMin)) return 0;
  if (task.listed) return kNodesToTell;
  return std::max(static_cast<size_t>(std::min(nodes / kPart, ef)), kNodesToTell);
}

bool IsSmall(const FilterTask& task) {
  // Distance computations per expanded node in a graph search.
  constexpr uint64_t kRowsPerNode = 8;
  return task.listed && task.matches <= kRowsPerNode * task.ef;
}

FilterPlan ChoosePlan(const FilterTask& task, const PlanCosts& costs) {
  const double within_two_hops = SelectivityAround(task) * task.degree * task.degree;
  FilterPlan best = FilterPlan::kScan;
  for (const FilterPlan plan : {FilterPlan::kTwoHop, FilterPlan::kCollect}) {
    if (plan == FilterPlan::kTwoHop && within_two_hops < kTwoHopMatchesMin) continue;
    if (CostOf(plan, task, costs) < CostOf(best, task, costs)) best = plan;
  }
  return best;
}

}  // namespace vectron::index
