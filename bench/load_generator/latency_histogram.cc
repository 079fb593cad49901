#include "latency_histogram.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace vectron::bench {

// Values below 2^kSubBucketBits get one bucket each. Above that, each range [2^n, 2^(n+1)) is
// divided into 2^kSubBucketBits buckets of equal width. The highest set bit of `ns` selects the
// range, and the next kSubBucketBits bits select the bucket within the range.
size_t LatencyHistogram::BucketOf(uint64_t ns) {
  const int shift = std::max(0, 63 - std::countl_zero(ns | 1) - kSubBucketBits);
  const uint64_t offset = ns >> shift;  // < 2^(kSubBucketBits + 1)
  return (static_cast<size_t>(shift) << kSubBucketBits) + offset;
}

uint64_t LatencyHistogram::UpperBound(size_t bucket) {
  if (bucket < (size_t{2} << kSubBucketBits)) return bucket;
  const size_t shift = (bucket >> kSubBucketBits) - 1;
  const uint64_t offset = bucket - (shift << kSubBucketBits);
  return ((offset + 1) << shift) - 1;
}

void LatencyHistogram::Record(Duration latency) {
  latency = std::max(latency, Duration::zero());
  ++counts_[BucketOf(static_cast<uint64_t>(latency.count()))];
  ++count_;
  total_ns_ += static_cast<double>(latency.count());
  max_ = std::max(max_, latency);
}

void LatencyHistogram::Merge(const LatencyHistogram& other) {
  for (size_t i = 0; i < counts_.size(); ++i) counts_[i] += other.counts_[i];
  count_ += other.count_;
  total_ns_ += other.total_ns_;
  max_ = std::max(max_, other.max_);
}

Duration LatencyHistogram::Quantile(double fraction) const {
  const auto rank = std::max<uint64_t>(
      1, static_cast<uint64_t>(std::ceil(fraction * static_cast<double>(count_))));
  uint64_t seen = 0;
  for (size_t i = 0; i < counts_.size(); ++i) {
    seen += counts_[i];
    if (counts_[i] != 0 && seen >= rank) {
      return std::min(max_, Duration(static_cast<int64_t>(UpperBound(i))));
    }
  }
  return max_;
}

Duration LatencyHistogram::Mean() const {
  if (count_ == 0) return Duration::zero();
  const double mean_ns = total_ns_ / static_cast<double>(count_);
  // Rounding can push the mean above the maximum.
  if (mean_ns >= static_cast<double>(max_.count())) return max_;
  return Duration(static_cast<int64_t>(mean_ns));
}

}  // namespace vectron::bench
