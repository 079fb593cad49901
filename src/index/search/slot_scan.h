#pragma once

#include <algorithm>
#include <array>
#include <cstddef>

#include "index/graph/walk.h"
#include "index/search_trace.h"
#include "index/vector_space.h"

namespace vectron::index {

// Measures slots one after the other. next(count_max, slots) gives some more, 0 at the end, and
// take(distance, slot) is called for each. False if the limit passed.
//
// Two batches in turn: while one is measured, the rows of the other are on their way.
template <typename Next, typename Take>
bool ScanSlots(const Scorer& scorer, const Prepared& query, const WalkLimit& limit, Next&& next,
               Take&& take) {
  constexpr size_t kBatch = 32;
  // Bytes of rows, and batches at the most, between two looks at the clock.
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
      // Rows side by side the processor fetches ahead itself, and faster.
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
