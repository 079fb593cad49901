#pragma once

#include <span>
#include <vector>

#include "model/collection.h"

namespace vectron::index {

// Prevents underflow in inner products. The product of two tiny vectors rounds to 0 as a float,
// which destroys the ranking. This class multiplies one vector by a power of two, which causes no
// rounding error, and converts the resulting distances back.
class DotProductScale {
 public:
  // A vector is scaled if the magnitudes of all its components are below this value. Any other
  // vector is large enough that its inner product with a vector of norm 1e-30 keeps full precision.
  static constexpr float kScalingThreshold = 1.0f / 128;

  // No scaling.
  DotProductScale() = default;
  // If the metric is dot and `vector` is tiny, stores a scaled copy in `scratch`. Compute distances
  // with vector(), which is valid as long as `vector` and `scratch` are.
  DotProductScale(Metric metric, std::span<const float> vector, std::vector<float>* scratch);

  std::span<const float> vector() const { return vector_; }
  // The scale factor. Distances to vector() must be divided by it.
  double factor() const { return factor_; }
  // Converts a distance to vector() into the distance to the original vector. If the result's
  // magnitude is below FLT_MIN, returns a subnormal float instead. Its value is not accurate, but
  // such distances still sort in the correct order.
  float ToOriginalDistance(float distance) const {
    return factor_ == 1 ? distance : Unscale(distance);
  }

 private:
  float Unscale(float distance) const;

  std::span<const float> vector_;
  double factor_ = 1;
};

}  // namespace vectron::index
