#pragma once

#include <algorithm>
#include <array>
#include <cstddef>

#include "index/common/search_trace.h"
#include "index/hnsw/graph/graph_search.h"
#include "index/hnsw/vector_space.h"

namespace vectron::index {

// Computes the distance from `query` to the vectors in a sequence of slots (positions in the
// index). next(count_max, slots) supplies the next batch of slots and returns its size, or 0 at the
// end. visit(distance, slot) is called for each slot. The scan stops and returns false if the
// request has exhausted its work budget, timed out or been cancelled (see base/budget.h).
//
// The scan is double-buffered: it prefetches one batch while computing the distances of the other.
template <typename Next, typename Visit>
bool ScanSlots(const Scorer& scorer, const PreparedQuery& query, Next&& next, Visit&& visit) {
  constexpr size_t kBatch = 32;
  // The work budget is charged and checked whenever the scan reaches either of these two limits.
  constexpr size_t kBytesPerCheck = size_t{2} << 20;
  constexpr size_t kBatchesPerCheckMax = 32;
  constexpr size_t kBytesPerWorkUnit = 32;
  struct Batch {
    size_t count = 0;
    std::array<Slot, kBatch> slots;
    std::array<const std::byte*, kBatch> rows;
    std::array<float, kBatch> distances;
  };
  const size_t batches_per_check =
      std::clamp<size_t>(kBytesPerCheck / (kBatch * scorer.row_bytes()), 1, kBatchesPerCheckMax);
  std::array<Batch, 2> batches;
  Batch* prefetched = &batches[0];
  Batch* current = &batches[1];
  uint64_t compared_count = 0;
  for (size_t until_check = batches_per_check;; --until_check) {
    if (until_check == 0) {
      if (!ChargeWork(batches_per_check * kBatch * scorer.row_bytes() / kBytesPerWorkUnit))
        return false;
      until_check = batches_per_check;
    }
    prefetched->count = next(kBatch, prefetched->slots.data());
    scorer.WithRows([prefetched](const auto& rows) {
      const size_t count = prefetched->count;
      for (size_t i = 0; i < count; ++i) prefetched->rows[i] = rows.Row(prefetched->slots[i]);
      // Leave contiguous rows to the hardware prefetcher, which is faster than explicit prefetches.
      if (count == 0 || prefetched->slots[count - 1] - prefetched->slots[0] == count - 1) return;
      for (size_t i = 0; i < count; ++i) rows.Prefetch(prefetched->rows[i]);
    });
    scorer.Distances(query, current->rows.data(), current->count, current->distances.data());
    for (size_t i = 0; i < current->count; ++i) visit(current->distances[i], current->slots[i]);
    compared_count += current->count;
    if (prefetched->count == 0) {
      SearchTrace::AddCompared(compared_count);
      return true;
    }
    std::swap(prefetched, current);
  }
}

}  // namespace vectron::index
