#include "index/filter/plan_costs.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <vector>

#include "base/random.h"

namespace vectron::index {
namespace {

// Costs are measured only for graphs with at least this many nodes. In smaller graphs, every
// search plan takes only microseconds, so the choice does not matter.
constexpr uint64_t kNodeCountMin = 4096;

// A row is one stored vector or its quantized code, and a slot is the row's position in the index.
// A slot is live if it holds a vector that has not been deleted.
constexpr size_t kRowsPerBatch = 32;
constexpr size_t kRowsPerChunk = 256;  // Rows per timing sample.
constexpr size_t kSampleSearches = 7;
constexpr size_t kSampleEf = 128;
constexpr size_t kFilterCheckNodes = 32;

// Calls `run` up to `repeats` times, and stops early if the request's work budget is exhausted.
// `run` returns how many operations it performed. Returns the median nanoseconds per operation, or
// 0 if nothing was measured. The median ignores calls during which the thread was preempted.
template <typename Run>
double MedianCost(const Clock& clock, size_t repeats, Run&& run) {
  std::vector<double> costs;
  for (size_t i = 0; i < repeats && ChargeWork(work::kLookup); ++i) {
    const TimePoint start = clock.Now();
    const size_t op_count = run(i);
    const Duration time = clock.Now() - start;
    if (op_count > 0)
      costs.push_back(static_cast<double>(time.count()) / static_cast<double>(op_count));
  }
  if (costs.empty()) return 0;
  const auto middle = costs.begin() + static_cast<ptrdiff_t>(costs.size() / 2);
  std::nth_element(costs.begin(), middle, costs.end());
  return *middle;
}

// Returns live slots spread over the whole index, in ascending order and at irregular intervals.
// Their rows total about `bytes`.
std::vector<Slot> SpreadSlots(const CostMeasurementInput& sample, uint64_t bytes, Random* random) {
  std::vector<Slot> slots;
  const uint64_t count = std::max<uint64_t>(bytes / sample.scorer.row_bytes(), 1);
  const uint64_t step = std::max<uint64_t>(sample.slot_count / count, 1);
  for (uint64_t slot = 0; slot + step <= sample.slot_count; slot += step) {
    const uint64_t picked = slot + random->Below(step);
    if (sample.live.Test(picked)) slots.push_back(static_cast<Slot>(picked));
  }
  return slots;
}

// Returns random live nodes of the graph.
std::vector<Slot> RandomNodes(const CostMeasurementInput& sample, size_t count) {
  constexpr size_t kTriesFactor = 8;
  std::vector<Slot> nodes;
  Random random(sample.slot_count);
  for (size_t i = 0; i < count * kTriesFactor && nodes.size() < count; ++i) {
    const auto slot = static_cast<Slot>(random.Below(sample.slot_count));
    if (sample.live.Test(slot) && sample.graph.State(slot) & Graph::kIndexed) nodes.push_back(slot);
  }
  return nodes;
}

// Returns the nanoseconds per row of a brute-force scan of `slots`. Like a real scan, it prefetches
// the next batch of rows while computing distances for the current one, and keeps the best results.
double ScanOnce(const CostMeasurementInput& sample, const PreparedQuery& query,
                const std::vector<Slot>& slots, CandidatePool* best) {
  constexpr size_t kBest = 64;
  best->Reset(kBest);
  const std::byte* rows[2][kRowsPerBatch];
  float distances[kRowsPerBatch];
  size_t live_count = 0;
  const size_t chunks = slots.size() / kRowsPerChunk;
  const double cost = MedianCost(sample.clock, chunks, [&](size_t chunk) {
    for (size_t batch = 0; batch * kRowsPerBatch < kRowsPerChunk; ++batch) {
      const Slot* first = &slots[chunk * kRowsPerChunk + batch * kRowsPerBatch];
      for (size_t i = 0; i < kRowsPerBatch; ++i) {
        // A real scan also tests the live bit of each slot.
        live_count += sample.live.Test(first[i]);
        rows[batch % 2][i] = sample.scorer.Row(first[i]);
        sample.scorer.Prefetch(rows[batch % 2][i]);
      }
      if (batch == 0) continue;
      sample.scorer.Distances(query, rows[1 - batch % 2], kRowsPerBatch, distances);
      for (size_t i = 0; i < kRowsPerBatch; ++i) {
        best->InsertUnique(distances[i], (first - kRowsPerBatch)[i]);
      }
    }
    return kRowsPerChunk - kRowsPerBatch;
  });
  // Keeps the compiler from optimizing the count away.
  best->Insert(0, static_cast<Slot>(live_count));
  return cost;
}

// For each working set size, measures the cost of rows that are in the CPU cache, by
// scanning the same rows twice and timing the second scan. Then measures the uncached cost on a
// different sample of rows.
void MeasureScans(const CostMeasurementInput& sample, const PreparedQuery& query,
                  CandidatePool* best, PlanCosts* costs) {
  Random random(sample.slot_count);
  for (size_t i = 0; i < PlanCosts::kWorkingSetBytes.size(); ++i) {
    const auto slots = SpreadSlots(sample, PlanCosts::kWorkingSetBytes[i], &random);
    ScanOnce(sample, query, slots, best);
    costs->scan_row[i] = ScanOnce(sample, query, slots, best);
  }
  const auto others = SpreadSlots(sample, PlanCosts::kWorkingSetBytes.back(), &random);
  costs->uncached_scan_row =
      std::max(ScanOnce(sample, query, others, best), costs->scan_row.back());
}

double MeasureExpansion(const CostMeasurementInput& sample, const std::vector<Slot>& nodes,
                        GraphSearchScratch* scratch) {
  const GraphSearcher graph_searcher(sample.graph, sample.scorer, sample.slot_count);
  PreparedQuery query;
  return MedianCost(sample.clock, nodes.size(), [&](size_t i) {
    sample.scorer.PrepareSlot(nodes[i], &query);
    graph_searcher.Descend(query, sample.entry, 0, kSampleEf, scratch);
    graph_searcher.SearchLayer(query, 0, {.width = kSampleEf}, scratch);
    return scratch->pool.size();
  });
}

// Returns the nanoseconds to check one node against a filter. Like a two-hop filtered search, it
// checks the neighbors of each node's neighbors. The bitmap of live slots stands in for the filter.
// For realistic cache behavior, `nodes` should be close together, like those that a search visits.
double MeasureFilterCheck(const CostMeasurementInput& sample, const std::vector<Slot>& nodes,
                          GraphSearchScratch* scratch) {
  scratch->visited.Reset(sample.slot_count);
  const uint32_t degree = sample.graph.degree_max(0);
  std::vector<Slot> intermediates;
  size_t passed = 0;
  const double cost = MedianCost(sample.clock, nodes.size(), [&](size_t i) {
    sample.graph.CopyLinks(nodes[i], 0, &intermediates);
    for (const Slot node : intermediates) PrefetchLinks(sample.graph, node);
    size_t checked_count = 0;
    for (const Slot node : intermediates) {
      if (node >= sample.slot_count) continue;
      const std::atomic<Slot>* links = sample.graph.BaseLinks(node);
      for (uint32_t l = 0; l < degree; ++l) {
        const Slot neighbor = links[l].load(std::memory_order_acquire);
        if (neighbor == kNoSlot) break;
        ++checked_count;
        if (neighbor >= sample.slot_count || scratch->visited.Contains(neighbor)) continue;
        passed += sample.live.Test(neighbor);
      }
    }
    return checked_count;
  });
  // Keeps the compiler from optimizing the count away.
  scratch->slots[0] = static_cast<Slot>(passed);
  return cost;
}

}  // namespace

double PlanCosts::ScanCostPerRow(double working_set_bytes) const {
  double low_bytes = static_cast<double>(kWorkingSetBytes[0]);
  double low = scan_row[0];
  for (size_t i = 1; i <= kWorkingSetBytes.size(); ++i) {
    const bool last = i == kWorkingSetBytes.size();
    const auto high_bytes =
        static_cast<double>(last ? kUncachedWorkingSetBytes : kWorkingSetBytes[i]);
    const double high = last ? uncached_scan_row : scan_row[i];
    if (working_set_bytes < high_bytes) {
      const double fraction =
          std::max(std::log(working_set_bytes / low_bytes) / std::log(high_bytes / low_bytes), 0.0);
      return low + fraction * (high - low);
    }
    low_bytes = high_bytes;
    low = high;
  }
  return uncached_scan_row;
}

PlanCosts DefaultCosts(size_t row_bytes, uint32_t degree) {
  const double cache_lines = static_cast<double>(row_bytes) / 64;
  PlanCosts costs;
  costs.scan_row = {4 + 5 * cache_lines, 4 + 7 * cache_lines};
  costs.uncached_scan_row = 4 + 14 * cache_lines;
  costs.expand = 150 + 0.35 * degree * (56 + 10 * cache_lines);
  costs.filter_check = 4;
  return costs;
}

std::optional<PlanCosts> MeasureCosts(const CostMeasurementInput& sample,
                                      GraphSearchScratch* scratch) {
  PlanCosts costs = DefaultCosts(sample.scorer.row_bytes(), sample.graph.degree_max(0));
  const std::vector<Slot> nodes = RandomNodes(sample, kSampleSearches);
  if (nodes.empty()) return costs;
  PlanCosts measured;
  PreparedQuery query;
  sample.scorer.PrepareSlot(nodes[0], &query);
  MeasureScans(sample, query, &scratch->pool, &measured);
  measured.expand = MeasureExpansion(sample, nodes, scratch);
  std::vector<Slot> nearby_nodes;
  for (size_t i = 0; i < std::min(scratch->pool.size(), kFilterCheckNodes); ++i) {
    nearby_nodes.push_back(scratch->pool[i].slot);
  }
  measured.filter_check = MeasureFilterCheck(sample, nearby_nodes, scratch);
  if (!ChargeWork(work::kLookup)) return std::nullopt;
  const bool is_complete = measured.uncached_scan_row > 0 && measured.scan_row[0] > 0 &&
                           measured.scan_row[1] > 0 && measured.expand > 0 &&
                           measured.filter_check > 0;
  return is_complete ? measured : costs;
}

bool PlanCostCache::IsUpToDate(uint64_t node_count, uint64_t row_bytes) const {
  const uint64_t measured_node_count = node_count_.load(std::memory_order_relaxed);
  return node_count < 2 * measured_node_count && measured_node_count < 2 * node_count &&
         row_bytes == row_bytes_.load(std::memory_order_relaxed);
}

PlanCosts PlanCostCache::For(const CostMeasurementInput& sample, uint64_t node_count,
                             GraphSearchScratch* scratch) const {
  const uint64_t row_bytes = sample.scorer.row_bytes();
  if (node_count < kNodeCountMin) return DefaultCosts(row_bytes, sample.graph.degree_max(0));
  if (!IsUpToDate(node_count, row_bytes) && measuring_.TryLock()) {
    const std::optional<PlanCosts> costs =
        IsUpToDate(node_count, row_bytes) ? std::nullopt : MeasureCosts(sample, scratch);
    if (costs.has_value()) {
      for (size_t i = 0; i < scan_row_.size(); ++i) {
        scan_row_[i].store(costs->scan_row[i], std::memory_order_relaxed);
      }
      uncached_scan_row_.store(costs->uncached_scan_row, std::memory_order_relaxed);
      expand_.store(costs->expand, std::memory_order_relaxed);
      filter_check_.store(costs->filter_check, std::memory_order_relaxed);
      row_bytes_.store(row_bytes, std::memory_order_relaxed);
      node_count_.store(node_count, std::memory_order_relaxed);
    }
    measuring_.Unlock();
  }
  if (row_bytes_.load(std::memory_order_relaxed) != row_bytes) {
    return DefaultCosts(row_bytes, sample.graph.degree_max(0));
  }
  PlanCosts costs;
  for (size_t i = 0; i < scan_row_.size(); ++i) {
    costs.scan_row[i] = scan_row_[i].load(std::memory_order_relaxed);
  }
  costs.uncached_scan_row = uncached_scan_row_.load(std::memory_order_relaxed);
  costs.expand = expand_.load(std::memory_order_relaxed);
  costs.filter_check = filter_check_.load(std::memory_order_relaxed);
  return costs;
}

}  // namespace vectron::index
