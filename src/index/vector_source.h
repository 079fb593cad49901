#pragma once

#include <cstdint>
#include <span>

#include "base/error.h"

namespace vectron::index {

// Returns a nonzero hash of the vector's bytes. The hash is stored in index checkpoints, so the
// hash function must not change.
uint64_t Fingerprint(std::span<const float> vector);

// Provides the original, unquantized vectors to an index that does not keep them in memory (ADR
// 70). Thread-safe.
//
// A vector must already be readable when it is passed to VectorIndex::Put. It may disappear before
// it is deleted from the index. A search then uses an approximation or skips it, and the caller
// must discard such a hit.
class VectorSource {
 public:
  virtual ~VectorSource() = default;

  // Reads the vector with this label and fingerprint. Returns false if it has disappeared.
  virtual StatusOr<bool> Read(uint64_t label, uint64_t fingerprint,
                              std::span<float> vector) const = 0;
};

}  // namespace vectron::index
