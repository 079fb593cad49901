#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "base/error.h"

namespace vectron::index {

// Returns a hash of the vector's bits, which is never 0. It is stored in checkpoints.
uint64_t Fingerprint(std::span<const float> vector);

// Provides the full vectors of an index that does not store them itself (ADR 70). Thread-safe.
//
// A vector must already be readable when it is passed to VectorIndex::Put. It must stay readable
// until it has been deleted and all searches that were running at that time have finished.
class VectorSource {
 public:
  virtual ~VectorSource() = default;

  // Fills `vector` with the vector that has this fingerprint, or returns false if it no longer
  // exists. `label` is the label that was passed to Put, or nullopt if the vector has been deleted.
  virtual StatusOr<bool> Read(std::optional<uint64_t> label, uint64_t fingerprint,
                              std::span<float> vector) const = 0;
};

}  // namespace vectron::index
