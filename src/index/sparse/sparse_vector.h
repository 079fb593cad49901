#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/error.h"

namespace vectron::index {

// One component of a sparse vector: `term` is the index of the dimension, and `weight` is its
// value, which may be zero.
struct TermWeight {
  uint32_t term = 0;
  float weight = 0;

  bool operator==(const TermWeight&) const = default;
};

// A sparse vector. Its terms are strictly ascending and its weights are finite.
using SparseVectorView = std::span<const TermWeight>;

// Returns INVALID_ARGUMENT if `vector` is not a valid SparseVectorView. The error message refers to
// the vector as `what`.
Status ValidateSparse(SparseVectorView vector, const char* what);

// Converts a sum of products to a score, clamped to the finite range of floats.
float ClampToFloat(double sum);
// Returns the inner product, or nullopt if the vectors share no term. The products are summed in
// double precision and in term order, so the result is reproducible.
std::optional<float> SparseDotProduct(SparseVectorView a, SparseVectorView b);

// Ascending terms are delta-encoded as LEB128 varints. EncodedTermsBytes returns the encoded size.
size_t EncodedTermsBytes(std::span<const uint32_t> terms);
void EncodeTerms(std::span<const uint32_t> terms, uint8_t* to);
// Decodes into `terms` and returns the number of bytes read.
size_t DecodeTerms(const uint8_t* from, std::vector<uint32_t>* terms);

}  // namespace vectron::index
