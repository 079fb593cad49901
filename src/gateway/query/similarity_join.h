#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/error.h"
#include "index/kernels/kernels.h"
#include "model/collection.h"

namespace vectron::gateway {

// Finds the similar pairs in a set of dense vectors, exactly.
//
// It quantizes the vectors to 8 bits per component, and computes the distances between all codes as
// a matrix product, as the bulk builder does. By the triangle inequality, the distance between two
// vectors is at least that between their codes minus both quantization errors. Only the pairs that
// this bound cannot rule out are compared as floats. The bound is useless for the manhattan metric,
// so all of its pairs are compared.
//
// The caller says which similarity each vector needs. With a constant, the result is all pairs
// above it. If the caller raises a threshold to the vector's k-th best similarity so far, the
// result has the k nearest neighbors.
//
// Immutable, and therefore thread-safe.
class SimilarityJoin {
 public:
  struct Range {
    size_t begin = 0;
    size_t end = 0;
  };
  using Visit = absl::FunctionRef<void(size_t row, size_t column, float similarity)>;

  // Each of `vectors` points to `dimension` floats, which must outlive this object. For the cosine
  // metric, they must have unit length or be zero.
  SimilarityJoin(Metric metric, size_t dimension, std::vector<const float*> vectors);

  // The memory that a join of `count` vectors needs besides the vectors.
  static size_t MemoryBytes(size_t dimension, size_t count);

  // Visits each pair with row < column whose similarity is at least thresholds[row] or
  // thresholds[column], once. `visit` may raise the thresholds. Similarities are as for Similarity
  // in vector_math.h. Charges the work budget, and fails if that runs out.
  Status ForEachPair(Range rows, Range columns, std::span<const float> thresholds,
                     Visit visit) const;

 private:
  // What the bound needs to know about a vector.
  struct Summary {
    double error = 0;  // The distance from the vector to its decoded code.
    double bias = 0;   // Its share of a similarity: half its squared norm for inner products.
    uint32_t squared_code_norm = 0;
  };

  void Quantize();
  // Whether two vectors whose codes have this inner product may be as similar as `threshold`.
  bool MayReach(const Summary& a, const Summary& b, uint32_t product, float threshold) const;
  // Compares `row` with each of `columns` as floats.
  Status Compare(size_t row, std::span<const size_t> columns, std::span<const float> thresholds,
                 Visit visit) const;

  const index::Kernels& kernels_;
  const Metric metric_;
  const size_t dimension_;
  const size_t length_;  // The dimension, rounded up to an even number.
  const std::vector<const float*> vectors_;
  double step_ = 1;  // What one unit of a code's component stands for.
  std::vector<Summary> summaries_;
  // The codes in the two layouts of Kernels::dot_panels, padded with zeros to whole panels.
  std::vector<int16_t> rows_;
  std::vector<int16_t> panels_;
};

}  // namespace vectron::gateway
