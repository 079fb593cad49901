#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace vectron::index {

// Returns the probability that a normal variable is more than `deviations` standard deviations
// above its mean.
double NormalTailProbability(double deviations);

// Estimates the quantization error by comparing approximate distances with the exact distances of
// the same vectors. The error is modeled as a constant bias, which does not affect ranking, plus
// normally distributed noise.
class QuantizationNoise {
 public:
  // `approximate[i]` approximates `exact[i]`.
  QuantizationNoise(const float* exact, const float* approximate, size_t count);

  double bias() const { return bias_; }
  double deviation() const { return deviation_; }
  // Returns the expected exact distance of a vector with the approximate distance `approximate`.
  double Debias(double approximate) const { return approximate + bias_; }
  // Estimates how much recall a search lost because of quantization noise. `nearest` holds the
  // exact distances of the search's best results. The search dropped all candidates whose
  // approximate distance exceeded `bound`. For each distance in `nearest`, computes the probability
  // that a vector at that exact distance would have been dropped, and returns the mean.
  double ExpectedRecallLoss(const float* nearest, size_t count, double bound) const;

 private:
  double bias_ = 0;
  double deviation_ = 0;
};

// Tracks the fallback rate: a moving average of how often the neighbor selection of an insertion
// was too inaccurate on quantized codes and had to be repeated on the float vectors. Retraining the
// quantizer creates a new tracker. Thread-safe, but concurrent updates may lose a sample.
class FallbackTracker {
 public:
  // Returns whether an operation should try the quantized codes first. If the fallback rate exceeds
  // `fallback_rate_max`, returns true for only one call in 16, so that a drop in the rate is still
  // detected.
  bool ShouldTryCodes(double fallback_rate_max) const {
    return fallback_rate() <= fallback_rate_max ||
           tries_.fetch_add(1, std::memory_order_relaxed) % kProbePeriod == 0;
  }
  // Records whether an operation on codes had to be repeated on floats.
  void RecordFallback(bool needs_fallback) const;
  double fallback_rate() const {
    return static_cast<double>(scaled_rate_.load(std::memory_order_relaxed)) / kOne;
  }

 private:
  static constexpr int32_t kOne = 1 << 16;
  static constexpr int32_t kWindow = 64;  // Window of the moving average, in operations.
  static constexpr uint32_t kProbePeriod = 16;

  mutable std::atomic<int32_t> scaled_rate_{0};  // Fixed point; kOne represents 1.0.
  mutable std::atomic<uint32_t> tries_{0};
};

}  // namespace vectron::index
