#include "index/code_guard.h"

#include <algorithm>
#include <cmath>

namespace vectron::index {
namespace {

// Relative rounding error of a float distance.
constexpr double kGuardRounding = 1e-6;

}  // namespace

double PartBeyond(double deviations) { return 0.5 * std::erfc(deviations / std::sqrt(2.0)); }

CodeNoise::CodeNoise(const float* exact, const float* coded, size_t count) {
  if (count == 0) return;
  for (size_t i = 0; i < count; ++i) bias_ += exact[i] - static_cast<double>(coded[i]);
  bias_ /= static_cast<double>(count);
  // Use the mean absolute deviation, which is less sensitive to outliers than the variance. This
  // factor converts it to the standard deviation of a normal distribution.
  constexpr double kOfNormal = 1.2533;
  double sum = 0;
  for (size_t i = 0; i < count; ++i) sum += std::abs(exact[i] - Exact(coded[i]));
  deviation_ = kOfNormal * sum / static_cast<double>(count);
}

double CodeNoise::Loss(const float* nearest, size_t count, double bound) const {
  if (count == 0 || std::isinf(bound)) return 0;
  const double end = Exact(bound);
  double lost = 0;
  for (size_t i = 0; i < count; ++i) {
    // Without noise, a vector at the bound is no worse than one that was pruned.
    if (deviation_ <= kGuardRounding * std::abs(nearest[i])) continue;
    lost += PartBeyond((end - nearest[i]) / deviation_);
  }
  return lost / static_cast<double>(count);
}

void CodeTrust::Report(bool misled) const {
  const int32_t before = misled_.load(std::memory_order_relaxed);
  const int32_t after = before + ((misled ? kOne : 0) - before) / kWindow;
  // Skip the store in the common case of no change, so the cache line stays shared.
  if (after != before) misled_.store(after, std::memory_order_relaxed);
}

}  // namespace vectron::index
