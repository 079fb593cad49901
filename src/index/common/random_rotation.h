#pragma once

#include <cstddef>
#include <vector>

namespace vectron::index {

// A fixed pseudorandom orthogonal transform that takes O(d log d) time and O(d) memory. It spreads
// any vector evenly over all components, which then look like independent normal variables.
//
// The rotation runs in several rounds. Each round flips random signs and applies the Walsh-Hadamard
// transform (Ailon and Chazelle, "The Fast Johnson-Lindenstrauss Transform", 2009), which needs a
// power-of-two length. If the dimension is not a power of two, even rounds transform the longest
// power-of-two prefix of the vector, and odd rounds transform the suffix of that length. Each round
// then mixes the two halves of the vector by replacing them with their sum and their difference.
//
// The rotation depends only on the dimension, so checkpoints do not store it. Changing the
// algorithm or its seed would therefore invalidate existing checkpoints.
//
// Immutable, and therefore thread-safe.
class RandomRotation {
 public:
  // `dimension` must be a positive multiple of 4.
  explicit RandomRotation(size_t dimension);

  // Apply the rotation or its inverse in place to a vector of dimension() floats.
  void Apply(float* vector) const;
  void ApplyInverse(float* vector) const;

  size_t dimension() const { return dimension_; }

 private:
  size_t dimension_;
  size_t block_;  // The largest power of two that does not exceed the dimension.
  // For each round and component, a random sign times the factor that preserves the norm.
  std::vector<float> factors_;
};

}  // namespace vectron::index
