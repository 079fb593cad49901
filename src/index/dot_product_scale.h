#pragma once

#include <span>
#include <vector>

#include "model/collection.h"

namespace vectron::index {

// Prevents underflow in inner products. The product of two tiny vectors rounds to 0 as a float,
// which destroys the ranking. This class scales one operand by a power of two, which is exact, and
// converts the resulting distances back.
class DotProductScale {
 public:
  // A vector is scaled if its largest component is below this value. Larger vectors need no
  // scaling: their products keep full precision even if the other vector is as small as 1e-30.
  static constexpr float kScalingThreshold = 1.0f / 128;

  // No scaling.
  DotProductScale() = default;
  // If the metric is dot and `vector` is tiny, stores a scaled copy in `scratch`. Compute distances
  // with vector(), which is valid as long as `vector` and `scratch` are.
  DotProductScale(Metric metric, std::span<const float> vector, std::vector<float>* scratch);

  std::span<const float> vector() const { return vector_; }
  // The scale factor. Distances to vector() must be divided by it.
  double factor() const { return factor_; }
  // Converts a distance to vector() into the distance to the original vector. Results below FLT_MIN
  // map to subnormal floats that preserve order but not magnitude, so users see scores near 0 in
  // the correct order.
  float ToMetric(float distance) const { return factor_ == 1 ? distance : Unscale(distance); }

 private:
  float Unscale(float distance) const;

  std::span<const float> vector_;
  double factor_ = 1;
};

}  // namespace vectron::index
