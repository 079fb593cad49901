#pragma once

#include <algorithm>
#include <array>
#include <cstddef>

#include "index/graph/walk.h"
#include "index/search_trace.h"
#include "index/vector_space.h"

namespace vectron::index {

// Computes the distances to a sequence of slots. next(count_max, slots) supplies the next batch and
// returns its size, or 0 at the end. take(distance, slot) is called for each slot. Returns false if
// the limit was exceeded.
//
// The scan is double-buffered: it prefetches one batch while computing the distances of the other.
template <typename Next, typename Take>
bool ScanSlots(const Scorer& scorer, const Prepared& query, const WalkLimit& limit, Next&& next,
               Take&& take) {
  constexpr size_t kBatch = 32;
  // Maximum number of row bytes and of batches between checks of the limit.
  constexpr size_t kBytesPerLook = size_t{2} << 20;
  constexpr size_t kBatchesPerLookMax = 32;
  constexpr size_t kBytesPerWorkUnit = 32;
  struct Batch {
    size_t count = 0;
    std::array<Slot, kBatch> slots;
    std::array<const std::byte*, kBatch> rows;
    std::array<float, kBatch> distances;
  };
  const size_t batches_per_look =
      std::clamp<size_t>(kBytesPerLook / (kBatch * scorer.row_bytes()), 1, kBatchesPerLookMax);
  std::array<Batch, 2> batches;
  Batch* coming = &batches[0];
  Batch* here = &batches[1];
  uint64_t compared = 0;
  for (size_t until_look = batches_per_look;; --until_look) {
    if (until_look == 0) {
      if (limit.Passed(batches_per_look * kBatch * scorer.row_bytes() / kBytesPerWorkUnit))
        return false;
      until_look = batches_per_look;
    }
    coming->count = next(kBatch, coming->slots.data());
    scorer.WithRows([coming](const auto& rows) {
      const size_t count = coming->count;
      for (size_t i = 0; i < count; ++i) coming->rows[i] = rows.Row(coming->slots[i]);
      // The hardware prefetcher is faster for contiguous rows.
      if (count == 0 || coming->slots[count - 1] - coming->slots[0] == count - 1) return;
      for (size_t i = 0; i < count; ++i) rows.Prefetch(coming->rows[i]);
    });
    scorer.Distances(query, here->rows.data(), here->count, here->distances.data());
    for (size_t i = 0; i < here->count; ++i) take(here->distances[i], here->slots[i]);
    compared += here->count;
    if (coming->count == 0) {
      SearchTrace::AddCompared(compared);
      return true;
    }
    std::swap(coming, here);
  }
}

}  // namespace vectron::index
