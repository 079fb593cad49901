#pragma once

#include <cstdint>

namespace vectron::index {

// Counts of a structure that keeps its vectors in slots.
struct SlotStats {
  uint64_t live_count = 0;              // Vectors that were put and not deleted.
  uint64_t deleted_count = 0;           // Deleted vectors whose slots are not reusable yet.
  uint64_t unindexed_vector_count = 0;  // Unindexed live vectors, which searches scan.
  uint64_t slot_count = 0;              // High-water mark of slots.
  uint64_t memory_bytes = 0;            // Memory that the index requires.
  uint64_t value_count = 0;             // Components of all live vectors.
  uint64_t cached_bytes = 0;            // Memory for original vectors, besides memory_bytes.
  // Fraction of recent insertions that had to be repeated on the full-precision vectors because the
  // quantized codes were too inaccurate.
  double fallback_rate = 0;
};

// The slots that were live at one moment. A checkpoint is written from it while updates continue.
class SlotSnapshot {
 public:
  virtual ~SlotSnapshot() = default;
};

}  // namespace vectron::index
