#include "index/common/random_rotation.h"

#include <bit>
#include <cmath>

#include "base/check.h"
#include "base/random.h"

namespace vectron::index {
namespace {

constexpr size_t kRotationRounds = 4;

void Butterflies(float* __restrict low, float* __restrict high, size_t count) {
  for (size_t i = 0; i < count; ++i) {
    const float sum = low[i] + high[i];
    high[i] = low[i] - high[i];
    low[i] = sum;
  }
}

// In-place unnormalized Walsh-Hadamard transform, which multiplies the norm by sqrt(size). `size`
// must be a power of two and at least 4.
void WalshHadamard(float* values, size_t size) {
  using Four = float __attribute__((vector_size(16), aligned(4), may_alias));
  Four* const fours = reinterpret_cast<Four*>(values);
  const size_t count = size / 4;
  // The first two stages are within each vector.
  for (Four* x = fours; x < fours + count; ++x) {
    const Four pairs = *x * Four{1, -1, 1, -1} + __builtin_shufflevector(*x, *x, 1, 0, 3, 2);
    *x = pairs * Four{1, 1, -1, -1} + __builtin_shufflevector(pairs, pairs, 2, 3, 0, 1);
  }
  // Two stages at a time need half the loads and stores.
  size_t half = 1;
  for (; 4 * half <= count; half *= 4) {
    for (Four* block = fours; block < fours + count; block += 4 * half) {
      for (Four* x = block; x < block + half; ++x) {
        const Four a = x[0] + x[half];
        const Four b = x[0] - x[half];
        const Four c = x[2 * half] + x[3 * half];
        const Four d = x[2 * half] - x[3 * half];
        x[0] = a + c;
        x[half] = b + d;
        x[2 * half] = a - c;
        x[3 * half] = b - d;
      }
    }
  }
  if (half < count) Butterflies(values, values + size / 2, size / 2);
}

// Each round applies the Walsh-Hadamard transform to `block` consecutive components: the first ones
// in even rounds, and the last ones in odd rounds.
size_t BlockStart(size_t round, size_t dimension, size_t block) {
  return round % 2 == 0 ? 0 : dimension - block;
}

}  // namespace

RandomRotation::RandomRotation(size_t dimension)
    : dimension_(dimension), block_(std::bit_floor(dimension)) {
  VECTRON_CHECK(dimension > 0 && dimension % 4 == 0);
  // If the dimension is not a power of two, each round ends by mixing the two halves of the vector
  // (one step of Kac's walk), which doubles the squared norm.
  const double mixing_gain = block_ == dimension_ ? 1 : 2;
  Random random(dimension);
  factors_.reserve(kRotationRounds * dimension_);
  for (size_t round = 0; round < kRotationRounds; ++round) {
    const size_t start = BlockStart(round, dimension_, block_);
    for (size_t d = 0; d < dimension_; ++d) {
      const bool in_block = d >= start && d < start + block_;
      const double gain = mixing_gain * static_cast<double>(in_block ? block_ : 1);
      factors_.push_back(static_cast<float>((random.Below(2) == 0 ? 1 : -1) / std::sqrt(gain)));
    }
  }
}

void RandomRotation::Apply(float* vector) const {
  for (size_t round = 0; round < kRotationRounds; ++round) {
    const float* const factors = factors_.data() + round * dimension_;
    for (size_t d = 0; d < dimension_; ++d) vector[d] *= factors[d];
    WalshHadamard(vector + BlockStart(round, dimension_, block_), block_);
    if (block_ != dimension_) Butterflies(vector, vector + dimension_ / 2, dimension_ / 2);
  }
}

// The inverse of a rotation is its transpose. Every step of Apply is a symmetric matrix, so the
// transpose consists of the same steps in reverse order.
void RandomRotation::ApplyInverse(float* vector) const {
  for (size_t round = kRotationRounds; round-- > 0;) {
    if (block_ != dimension_) Butterflies(vector, vector + dimension_ / 2, dimension_ / 2);
    WalshHadamard(vector + BlockStart(round, dimension_, block_), block_);
    const float* const factors = factors_.data() + round * dimension_;
    for (size_t d = 0; d < dimension_; ++d) vector[d] *= factors[d];
  }
}

}  // namespace vectron::index
