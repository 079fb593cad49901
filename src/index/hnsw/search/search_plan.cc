#include "index/hnsw/search/search_plan.h"

#include <algorithm>
#include <cmath>

#include "base/test_config.h"

namespace vectron::index {
namespace {

// Each insertion into CandidatePool takes O(ef) time, so a graph search with an ef above this takes
// O(ef^2).
constexpr size_t kEfficientEfMax = 4096;

// Returns whether scanning all vectors is no more expensive than a graph search of `width`.
bool IsScanCheaper(const HnswOptions& index, const SearchOptions& search, uint64_t live_count,
                   uint64_t width) {
  // A graph search computes only about half as many distances as a scan of this many vectors per
  // unit of ef, but its memory accesses are random.
  constexpr uint64_t kScannedPerEf = 32;
  constexpr uint64_t kEfSquaredPerVector = 1000;  // ef >= 31,600 for a million vectors
  const bool is_wide = width * kScannedPerEf >= live_count;
  if (width > kEfficientEfMax && (is_wide || width * width >= live_count * kEfSquaredPerVector)) {
    return true;
  }
  return index.full_scan_threshold_components > 0 &&
         (is_wide || IsSmallEnoughToScan(live_count, index, search));
}

// Sets the fields that depend on how inaccurate the distances are.
void PlanRescoring(const SearchOptions& search, const SearchFacts& facts, size_t oversampled,
                   SearchPlan* plan) {
  constexpr size_t kAdaptiveEfFactorMax = 4;
  // A filter makes each expansion more expensive.
  plan->ef_factor_max = facts.matches.has_value() ? kAdaptiveEfFactorMax / 2 : kAdaptiveEfFactorMax;
  const size_t k = facts.k;
  if (facts.precision == Precision::kLowBit) {
    constexpr size_t kEfGrowth = 3;
    constexpr int kWideningsMax = 2;
    // A graph that was built on such codes is rougher, which only the hardest queries notice.
    plan->ef_factor_max += plan->ef_factor_max / 2;
    // With fewer bits, the codes rank the true neighbors farther down among the candidates.
    plan->ef_min = std::max(k + 1 + 2 * k / facts.bits, oversampled);
    plan->ef = std::max<size_t>(search.Width(), plan->ef_min);
    plan->rescore_count = oversampled + 1;
    plan->rescore_limit = plan->ef * 3 / 2 + 3 * k;
    for (int i = 0; i < facts.widenings; ++i) plan->ef_min = plan->ef *= kEfGrowth;
    plan->can_widen = facts.widenings < kWideningsMax && plan->ef * kEfGrowth <= kEfficientEfMax;
    plan->found_capacity = plan->ef * std::max(plan->ef_factor_max, kAdaptiveEfFactorMax);
  } else {
    constexpr size_t kRescoreEfExtraMax = 16;
    // With a filter, all matches may be far from the query, and the error grows with distance.
    plan->rescore_count = std::max(
        facts.matches.has_value() ? 4 * k + 20 : k + std::max<size_t>(k / 2, 5), oversampled);
    // One extra hit detects a tie with the k-th.
    plan->ef_min =
        facts.precision == Precision::kExact
            ? k + 1
            : std::max(std::min(plan->rescore_count, k + kRescoreEfExtraMax), oversampled);
    plan->ef = std::max<size_t>(search.Width(), plan->ef_min);
    plan->found_capacity = std::max<size_t>(search.Width(), plan->rescore_count);
  }
  // A huge k or ef must not cause a huge allocation.
  plan->found_capacity = std::min<size_t>(plan->found_capacity, 2 * facts.slot_count + 1024);
}

// Estimates the costs of the strategies of a filtered search, in nanoseconds on a reference
// machine. Only their ratios matter.
class FilterCosts {
 public:
  FilterCosts(const HnswOptions& index, const SearchFacts& facts, uint64_t scan_factor)
      : matches_(static_cast<double>(std::max<uint64_t>(facts.matches.value_or(0), 1))),
        node_count_(static_cast<double>(std::max<uint64_t>(facts.node_count, 1))),
        selectivity_(std::min(matches_ / node_count_, 1.0)),
        degree_(2.0 * index.m),
        cache_lines_(static_cast<double>(facts.row_bytes) / 64),
        scan_factor_(static_cast<double>(scan_factor)),
        has_bitmap_(facts.has_bitmap_filter) {}

  FilterPlan Cheapest(size_t ef) const {
    // With fewer matches within two hops of a node, the subgraph of matches is too disconnected.
    constexpr double kTwoHopMatchesMin = 28;
    FilterPlan best = FilterPlan::kScan;
    for (const FilterPlan plan : {FilterPlan::kTwoHop, FilterPlan::kInline}) {
      if (plan == FilterPlan::kTwoHop && selectivity_ * degree_ * degree_ < kTwoHopMatchesMin) {
        continue;
      }
      if (Cost(plan, ef) < Cost(best, ef)) best = plan;
    }
    return best;
  }

  // Returns the cost of `plan` in units of nodes that inline filtering expands.
  double CostInNodes(FilterPlan plan, size_t ef) const {
    return Cost(plan, ef) / (kInlineExpandFactor * ExpandCost());
  }

 private:
  static constexpr double kFilterCheckCost = 4;
  // Cost of expanding a node, relative to an unfiltered search.
  static constexpr double kInlineExpandFactor = 1.3;
  static constexpr double kTwoHopExpandFactor = 2.5;

  double ExpandCost() const { return 150 + 0.35 * degree_ * (56 + 10 * cache_lines_); }

  // A cache line costs 5 ns if the scanned rows total 512 KiB, and 14 ns from 8 MiB on, when they
  // no longer fit in the CPU's caches.
  double ScanCostPerMatch() const {
    const double doublings = std::clamp(std::log2(matches_ * cache_lines_ / 8192), 0.0, 4.0);
    return 9 + cache_lines_ * 5 * std::pow(14.0 / 5, doublings / 4);
  }

  double Cost(FilterPlan plan, size_t beam_width) const {
    const auto ef = static_cast<double>(beam_width);
    if (plan == FilterPlan::kScan) {
      return (has_bitmap_ ? 0 : node_count_ * kFilterCheckCost) +
             scan_factor_ * matches_ * ScanCostPerMatch();
    }
    if (plan == FilterPlan::kTwoHop) {
      // About half of the matching neighbors that a search encounters were already visited.
      const double checked_count = std::min(2 * degree_ / selectivity_, degree_ * degree_);
      return ef * (kTwoHopExpandFactor * ExpandCost() + checked_count * kFilterCheckCost);
    }
    return std::min(ef / selectivity_, node_count_) * kInlineExpandFactor * ExpandCost();
  }

  const double matches_;
  const double node_count_;
  const double selectivity_;
  const double degree_;
  const double cache_lines_;  // Per row.
  const double scan_factor_;
  const bool has_bitmap_;
};

// If most nodes near the query match, inline filtering is cheapest whatever the global selectivity.
// A probe starts with it to find out. Returns how many nodes to expand in a probe before a strategy
// that costs `cost_in_nodes`, or 0 if the probe would cost more than it can save.
size_t NodesToProbe(double cost_in_nodes, size_t ef, bool has_bitmap, size_t nodes_min) {
  // The descent through the upper layers alone costs about a dozen nodes.
  constexpr double kCostMin = 160;
  constexpr double kShareDivisor = 32;
  if (cost_in_nodes < std::max(static_cast<double>(ef), kCostMin)) return 0;
  if (has_bitmap) return nodes_min;
  return std::max(std::min(static_cast<size_t>(cost_in_nodes / kShareDivisor), ef), nodes_min);
}

// Sets the fields that choose among the strategies of a filtered search.
void PlanFilter(const HnswOptions& index, const SearchOptions& search, const SearchFacts& facts,
                uint64_t matches, SearchPlan* plan) {
  constexpr size_t kInlineNodesMin = 4;
  // A graph search computes this many distances per unit of ef, with random memory access.
  constexpr uint64_t kDistancesPerEf = 8;
  const bool is_auto = search.filter_plan == FilterPlan::kAuto;
  const uint64_t scan_factor = TestValueOr(&TestConfig::filtered_scan_cost_factor, 1);
  const FilterCosts costs(index, facts, scan_factor);
  const FilterPlan strategy = is_auto ? costs.Cheapest(plan->ef) : search.filter_plan;
  if (strategy == FilterPlan::kInline) {
    plan->inline_nodes_min = kInlineNodesMin;
  } else if (is_auto) {
    plan->inline_nodes_min = NodesToProbe(costs.CostInNodes(strategy, plan->ef), plan->ef,
                                          facts.has_bitmap_filter, kInlineNodesMin);
  }
  if (strategy != FilterPlan::kScan) {
    // The nearest of a few distant matches are on the boundary of their region, where a narrow beam
    // gets stuck. The wider beam may cost more than a scan.
    size_t far_ef = plan->ef;
    if (matches < facts.slot_count / 4) {
      far_ef = is_auto && costs.Cheapest(2 * far_ef) == FilterPlan::kScan ? 0 : 2 * far_ef;
    }
    plan->two_hop_ef = std::min<size_t>(plan->ef, facts.slot_count + 1);
    plan->far_two_hop_ef = std::min<size_t>(far_ef, facts.slot_count + 1);
  }
  const bool has_few_matches =
      is_auto && facts.has_bitmap_filter && scan_factor * matches <= kDistancesPerEf * plan->ef;
  plan->is_scan = has_few_matches || (plan->inline_nodes_min == 0 && plan->two_hop_ef == 0);
}

}  // namespace

SearchPlan PlanSearch(const HnswOptions& index, const SearchOptions& search,
                      const SearchFacts& facts) {
  size_t oversampled = facts.k;
  if (search.oversampling > 1) {
    const double count = std::ceil(static_cast<double>(facts.k) * search.oversampling);
    oversampled = std::max(
        facts.k, static_cast<size_t>(std::min(count, static_cast<double>(facts.slot_count))));
  }
  const uint64_t width = std::max<size_t>(oversampled, search.Width());
  SearchPlan plan;
  PlanRescoring(search, facts, oversampled, &plan);
  plan.favors_recall = search.effort.ef == 0 || index.quantization == Quantization::kAuto;
  const bool is_auto = search.filter_plan == FilterPlan::kAuto;
  plan.is_scan = search.exact || search.filter_plan == FilterPlan::kScan ||
                 (is_auto && IsScanCheaper(index, search, facts.live_count, width));
  if (!plan.is_scan && facts.matches.has_value()) {
    PlanFilter(index, search, facts, *facts.matches, &plan);
  }
  plan.limits_scan_reads = is_auto && !search.exact && search.rescore &&
                           facts.precision == Precision::kLowBit && facts.reads_source &&
                           plan.ef <= kEfficientEfMax;
  return plan;
}

}  // namespace vectron::index
