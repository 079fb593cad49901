#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "base/mutex.h"
#include "index/graph/graph_search.h"
#include "index/memory/slot_bitmap.h"

namespace vectron::index {

// Costs of the basic operations of a filtered search, in nanoseconds. The planner uses them to
// choose between a scan and a graph search. They depend on the hardware, the degree of the graph
// and the row size. A row is one stored vector or its quantized code.
struct PlanCosts {
  // The cost per row of a scan in storage order depends on whether the scanned rows (the working
  // set) fit in a CPU cache. `scan_row[i]` is the cost for a working set of kWorkingSetBytes[i].
  // `uncached_scan_row` is the cost for a working set of kUncachedWorkingSetBytes or more.
  static constexpr std::array<uint64_t, 2> kWorkingSetBytes = {512 << 10, 2 << 20};
  static constexpr uint64_t kUncachedWorkingSetBytes = 8 << 20;
  std::array<double, kWorkingSetBytes.size()> scan_row = {};
  double uncached_scan_row = 0;
  // Cost of expanding one node in an unfiltered search, including distances to its new neighbors.
  double expand = 0;
  // Cost of testing one two-hop neighbor against the filter.
  double filter_check = 0;

  // Returns the cost of one row for a working set of `working_set_bytes`, by interpolation.
  double ScanCostPerRow(double working_set_bytes) const;
};

// Returns costs for the given row size and degree, based on measurements from a reference machine.
PlanCosts DefaultCosts(size_t row_bytes, uint32_t degree);

// The index state on which costs are measured.
struct CostMeasurementInput {
  const Graph& graph;
  const Scorer& scorer;
  const SlotBitmap& live;
  uint64_t slot_count;
  Graph::EntryPoint entry;
  const Clock& clock;
};

// Measures all costs, which takes a few milliseconds. The caller must hold an EpochManager::Guard,
// which keeps the index's memory from being freed. Returns the default costs if measuring is
// impossible, for example because the clock does not advance. Returns nullopt if the current
// request exhausts its work budget (base/budget.h).
std::optional<PlanCosts> MeasureCosts(const CostMeasurementInput& sample,
                                      GraphSearchScratch* scratch);

// Caches the plan costs of an index. A small index uses the default costs, because every plan is
// fast there. In a larger index, the first search that needs the costs measures them. They are
// measured again when the number of graph nodes doubles or halves, or when the rows change from
// floats to codes. While one search measures, the others use the previous or default costs.
// Thread-safe.
class PlanCostCache {
 public:
  PlanCosts For(const CostMeasurementInput& sample, uint64_t node_count,
                GraphSearchScratch* scratch) const;

 private:
  bool IsUpToDate(uint64_t node_count, uint64_t row_bytes) const;

  mutable Mutex measuring_;  // Held by the thread that is measuring.
  mutable std::atomic<uint64_t> node_count_{0};
  mutable std::atomic<uint64_t> row_bytes_{0};
  // Readers may see a mix of old and new measurements, which is harmless.
  mutable std::array<std::atomic<double>, PlanCosts::kWorkingSetBytes.size()> scan_row_ = {};
  mutable std::atomic<double> uncached_scan_row_{0};
  mutable std::atomic<double> expand_{0};
  mutable std::atomic<double> filter_check_{0};
};

}  // namespace vectron::index
