#pragma once

#include <cstddef>
#include <vector>

namespace vectron::index {

// A fixed pseudorandom orthogonal transform that takes O(d log d) time and O(d) memory. It spreads
// any vector evenly over all components, which then look like independent normal variables.
//
// Each of its rounds flips random signs and applies the Walsh-Hadamard transform (Ailon and
// Chazelle, "The Fast Johnson-Lindenstrauss Transform", 2009). That needs a power of two, so in
// other dimensions the rounds alternate between the first and the last such block, and one step of
// Kac's walk mixes the two halves of the vector in between.
//
// The transform depends only on the dimension. Checkpoints rely on that, so it must not change.
// Immutable, and therefore thread-safe.
class RandomRotation {
 public:
  // `dimension` must be a positive multiple of 4.
  explicit RandomRotation(size_t dimension);

  // Rotate dimension() floats in place, forward or back.
  void Apply(float* vector) const;
  void Invert(float* vector) const;

  size_t dimension() const { return dimension_; }

 private:
  size_t dimension_;
  size_t block_;  // The largest power of two that does not exceed the dimension.
  // For each round and component, a random sign times the factor that preserves the norm.
  std::vector<float> factors_;
};

}  // namespace vectron::index
