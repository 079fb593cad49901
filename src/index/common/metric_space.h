#pragma once

#include <cstddef>
#include <span>

#include "base/error.h"
#include "index/common/quantizer.h"
#include "index/kernels/kernels.h"
#include "model/collection.h"

namespace vectron::index {

// Validates vectors for a metric, and computes exact distances between them. Every index gets its
// scores from here, so they do not depend on the kind of index. Immutable.
class MetricSpace {
 public:
  MetricSpace(Metric metric, size_t dimension, const Kernels& kernels)
      : metric_(metric), dimension_(dimension), kernels_(&kernels) {}

  Metric metric() const { return metric_; }
  size_t dimension() const { return dimension_; }
  const Kernels& kernels() const { return *kernels_; }

  // Returns INVALID_ARGUMENT unless `vector` has `dimension` finite components.
  // `what` names it in the message ("vector" or "query").
  Status Validate(std::span<const float> vector, const char* what) const;

  // Copies `vector` to `out`, scaled to unit norm if the metric is cosine. This is the first step
  // of preparing a query or encoding a vector. A zero vector stays zero, and its cosine distance to
  // any vector is 1.
  void Normalize(const float* vector, float* out) const;
  // Converts a valid vector to the format that FloatDistances expects.
  void Prepare(const float* vector, PreparedQuery* prepared) const;
  // Computes the distance (see Hit::distance) from the query to each of `rows`, which point to
  // floats. Uses double precision where a sum of squares would overflow or underflow a float.
  // Results are clamped to finite values.
  void FloatDistances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                      float* distances) const;
  double NormOf(const float* vector) const { return NormOf({vector, dimension_}); }
  double NormOf(std::span<const float> values) const;

 private:
  float DoublePrecisionDistance(const float* query, const float* row) const;

  const Metric metric_;
  const size_t dimension_;
  const Kernels* const kernels_;
};

}  // namespace vectron::index
