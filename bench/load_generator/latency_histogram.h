#pragma once

#include <array>
#include <chrono>
#include <cstdint>

#include "base/clock.h"

namespace vectron::bench {

// A fixed-size latency histogram with a relative error below 1%. As in HdrHistogram, the range
// between consecutive powers of two is divided into buckets of equal width. Not thread-safe: each
// thread records into its own histogram, and the results are merged.
class LatencyHistogram {
 public:
  void Record(Duration latency);
  void Merge(const LatencyHistogram& other);

  uint64_t count() const { return count_; }
  // Returns the latency at quantile `fraction` (0.99 for p99), rounded up to the end of its bucket,
  // or zero if there are no samples.
  Duration Quantile(double fraction) const;
  Duration Mean() const;
  Duration max() const { return max_; }

 private:
  static constexpr int kSubBucketBits = 7;  // 128 buckets per power of two
  static constexpr int kPowers = 64 - kSubBucketBits;

  static size_t BucketOf(uint64_t ns);
  static uint64_t UpperBound(size_t bucket);

  std::array<uint64_t, static_cast<size_t>(kPowers + 1) << kSubBucketBits> counts_{};
  uint64_t count_ = 0;
  double total_ns_ = 0;  // may exceed the range of Duration
  Duration max_{0};
};

}  // namespace vectron::bench
