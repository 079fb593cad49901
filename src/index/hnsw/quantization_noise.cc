#include "index/hnsw/quantization_noise.h"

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
  // Estimate the standard deviation from the mean absolute deviation (MAD), which is less sensitive
  // to outliers. For a normal distribution, standard deviation = sqrt(pi / 2) * MAD.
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
    // The search dropped the candidates whose approximate distance exceeded `bound`. If the noise
    // is no larger than the float rounding error, approximate distances are effectively exact. So
    // no dropped candidate was closer than this result, and no recall was lost.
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
