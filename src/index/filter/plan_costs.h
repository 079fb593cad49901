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

// Costs of the basic operations of a filtered search, in nanoseconds. They depend on the hardware
// and on the index's row size and degree.
struct PlanCosts {
  // Cost of scanning one row in slot order, which depends on whether the rows fit in a CPU cache.
  // `scan_row` has the cost for each working set size in kFootprints, and `uncached_scan_row` the
  // uncached cost.
  static constexpr std::array<uint64_t, 2> kFootprints = {512 << 10, 2 << 20};
  static constexpr uint64_t kUncachedFootprint = 8 << 20;
  std::array<double, kFootprints.size()> scan_row = {};
  double uncached_scan_row = 0;
  // Cost of expanding one node in an unfiltered search, including distances to its new neighbors.
  double expand = 0;
  // Cost of testing one two-hop neighbor against the filter.
  double filter_check = 0;

  // Returns the cost of one row for a working set of `footprint_bytes`, by interpolation.
  double ScanRow(double footprint_bytes) const;
};

// Returns costs for the given row size and degree, based on measurements from a reference machine.
PlanCosts DefaultCosts(size_t row_bytes, uint32_t degree);

// The index state on which costs are measured.
struct CostSample {
  const Graph& graph;
  const Scorer& scorer;
  const SlotBitmap& live;
  uint64_t slot_count;
  Graph::EntryPoint entry;
  const Clock& clock;
};

// Measures all costs, which takes a few milliseconds. Requires an epoch guard. Returns the default
// costs if measuring is impossible (the clock does not advance), and nullopt if the request's work
// budget is exhausted.
std::optional<PlanCosts> MeasureCosts(const CostSample& sample, GraphSearchScratch* scratch);

// Caches the plan costs of an index. The first search that needs them measures them, once the index
// is large enough for the plan to matter. They are remeasured when the node count doubles or
// halves, or when rows change from floats to codes. Other searches use the previous or default
// costs in the meantime. Thread-safe.
class PlanCostCache {
 public:
  PlanCosts For(const CostSample& sample, uint64_t node_count, GraphSearchScratch* scratch) const;

 private:
  bool IsUpToDate(uint64_t node_count, uint64_t row_bytes) const;

  mutable Mutex measuring_;  // Held by the thread that is measuring.
  mutable std::atomic<uint64_t> node_count_{0};
  mutable std::atomic<uint64_t> row_bytes_{0};
  // Readers may see a mix of old and new measurements, which is harmless.
  mutable std::array<std::atomic<double>, PlanCosts::kFootprints.size()> scan_row_ = {};
  mutable std::atomic<double> uncached_scan_row_{0};
  mutable std::atomic<double> expand_{0};
  mutable std::atomic<double> filter_check_{0};
};

}  // namespace vectron::index
