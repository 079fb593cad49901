#include "index/quantization_noise.h"

#include <algorithm>
#include <cmath>

namespace vectron::index {
namespace {

// Relative rounding error of a float distance.
constexpr double kFloatRelativeError = 1e-6;

}  // namespace

double NormalTailProbability(double deviations) {
  return 0.5 * std::erfc(deviations / std::sqrt(2.0));
}

QuantizationNoise::QuantizationNoise(const float* exact, const float* approximate, size_t count) {
  if (count == 0) return;
  for (size_t i = 0; i < count; ++i) bias_ += exact[i] - static_cast<double>(approximate[i]);
  bias_ /= static_cast<double>(count);
  // Use the mean absolute deviation, which is less sensitive to outliers than the variance. This
  // factor converts it to the standard deviation of a normal distribution.
  constexpr double kMadToStddev = 1.2533;
  double sum = 0;
  for (size_t i = 0; i < count; ++i) sum += std::abs(exact[i] - Debias(approximate[i]));
  deviation_ = kMadToStddev * sum / static_cast<double>(count);
}

double QuantizationNoise::ExpectedRecallLoss(const float* nearest, size_t count,
                                             double bound) const {
  if (count == 0 || std::isinf(bound)) return 0;
  const double exact_bound = Debias(bound);
  double lost = 0;
  for (size_t i = 0; i < count; ++i) {
    // If the noise is no larger than float rounding, the ranking is exact. A vector at the bound
    // then merely ties with the pruned ones, which is not a loss.
    if (deviation_ <= kFloatRelativeError * std::abs(nearest[i])) continue;
    lost += NormalTailProbability((exact_bound - nearest[i]) / deviation_);
  }
  return lost / static_cast<double>(count);
}

void FallbackTracker::RecordFallback(bool needs_fallback) const {
  const int32_t before = scaled_rate_.load(std::memory_order_relaxed);
  const int32_t after = before + ((needs_fallback ? kOne : 0) - before) / kWindow;
  // Skip the store in the common case of no change, so the cache line stays shared.
  if (after != before) scaled_rate_.store(after, std::memory_order_relaxed);
}

}  // namespace vectron::index
