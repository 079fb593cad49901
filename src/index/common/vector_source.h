#pragma once

#include <cstdint>
#include <span>

#include "base/error.h"

namespace vectron::index {

// Returns a nonzero hash of the vector's bytes. The hash is stored in index checkpoints, so the
// hash function must not change.
uint64_t Fingerprint(std::span<const float> vector);

// Provides the original, unquantized vectors, of which an index has only a cache (ADR 70).
// Thread-safe.
//
// A vector must already be readable when it is passed to Hnsw::Put. It may disappear before
// it is deleted from the index. A search then uses an approximation or skips it, and the caller
// must discard such a hit.
class VectorSource {
 public:
  struct Request {
    uint64_t label = 0;
    uint64_t fingerprint = 0;  // 0 accepts whichever vector the label has.
    std::span<float> vector;   // Receives the vector. Undefined unless it is found.
    bool is_found = false;     // Set unless the vector with this fingerprint has disappeared.
  };

  virtual ~VectorSource() = default;

  // Answers all requests. Their disk reads should overlap.
  virtual Status Read(std::span<Request> requests) const = 0;
};

}  // namespace vectron::index
