#include "index/common/dot_product_scale.h"

#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>
#include <cstdint>

#include "index/common/components.h"

namespace vectron::index {
namespace {

// A tiny vector is scaled so that its largest component has this binary exponent. The value is high
// enough that this component times the smallest float is not subnormal, and low enough that a dot
// product with a vector of the largest supported norm does not overflow.
constexpr int kScaledExponent = 30;

// Maps x in (0, FLT_MIN) to a subnormal float, preserving order but not magnitude. A plain cast
// would round most such values to 0. Instead, the result's 23 mantissa bits encode x as an 8-bit
// exponent and a 15-bit mantissa. That range includes the smallest product of two floats.
float ToOrderedSubnormal(double x) {
  constexpr int kDroppedBits = DBL_MANT_DIG - 1 - 15;
  constexpr double kSmallest = 0x1p-382;  // FLT_MIN * 2^-256
  const uint64_t first = std::bit_cast<uint64_t>(kSmallest) >> kDroppedBits;
  const uint64_t position = std::bit_cast<uint64_t>(std::max(x, kSmallest)) >> kDroppedBits;
  return std::bit_cast<float>(static_cast<uint32_t>(position - first));
}

}  // namespace

DotProductScale::DotProductScale(Metric metric, std::span<const float> vector,
                                 std::vector<float>* scratch)
    : vector_(vector) {
  if (metric != Metric::kDot) return;
  const float largest = LargestComponent(vector);
  if (largest >= kScalingThreshold || largest == 0) return;
  factor_ = std::ldexp(1.0, kScaledExponent - std::ilogb(largest));
  scratch->resize(vector.size());
  std::transform(vector.begin(), vector.end(), scratch->begin(),
                 [this](float x) { return static_cast<float>(x * factor_); });
  vector_ = *scratch;
}

float DotProductScale::Unscale(float distance) const {
  const double divided = distance / factor_;
  const double magnitude = std::abs(divided);
  if (magnitude >= FLT_MIN || magnitude == 0) return static_cast<float>(divided);
  return std::copysign(ToOrderedSubnormal(magnitude), distance);
}

}  // namespace vectron::index
