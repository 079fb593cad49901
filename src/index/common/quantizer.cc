#include "index/common/quantizer.h"

#include <algorithm>
#include <cfloat>
#include <cmath>
#include <cstring>

#include "base/check.h"
#include "index/common/components.h"
#include "index/common/search_options.h"

namespace vectron::index {
namespace {

constexpr size_t kBatch = 64;
// Limits on the sum of the per-dimension weights and on each weight. They keep the kernels from
// overflowing, given that code components differ by at most 255. For squared differences (L2),
// 66,051 * 255^2 < 2^32 and 127 * 255 < 2^15. For absolute differences (L1),
// 16,843,009 * 255 < 2^32, and a weight must fit in an int16.
struct WeightLimits {
  uint32_t sum_max;
  uint32_t weight_max;
};
constexpr WeightLimits kL2WeightLimits{66'051, 127};
constexpr WeightLimits kL1WeightLimits{16'843'009, 32'767};
// A row is an outlier if a component is more than this many standard deviations from the mean of
// its dimension. As long as outliers are few, they are excluded from the ranges so that they do not
// reduce the resolution for all other rows. Detection runs in rounds because a large outlier can
// mask smaller ones.
constexpr double kOutlierZScore = 8;
constexpr size_t kOutlierRoundsMax = 4;
constexpr size_t kOutlierDivisor = 100;  // At most one row in this many is treated as an outlier.
// For the dot metric, the ranges must also cover future vectors, so they are widened by this
// fraction on each side.
constexpr double kDotMargin = 0.125;

// PrepareDot computes the factors query[d] * step[d] in floats if they are within these limits, and
// in doubles otherwise.
constexpr float kFactorMin = 1e-30f;
constexpr float kFactorMax = 1e30f;
// Bound on the rounding error of a float sum, relative to the magnitude of its terms. It does not
// depend on the order in which the terms are added.
constexpr double kRelativeRoundingError = 1e-5;
// Safety factor that covers the rounding error of a float sum with one term per dimension, for up
// to 65,535 dimensions.
constexpr double kSumSafetyFactor = 1.01;

bool IsByte(float x) { return x >= 0 && x <= 255 && x == std::rint(x); }

// Statistics of one dimension. Doubles keep sums and ranges of floats from overflowing.
struct DimensionStats {
  double min_value = DBL_MAX;
  double max_value = -DBL_MAX;
  double sum = 0;
  double squares = 0;

  void Add(double x) {
    min_value = std::min(min_value, x);
    max_value = std::max(max_value, x);
    sum += x;
    squares += x * x;
  }
  bool IsOutlier(double x, double count) const {
    const double mean = sum / count;
    const double variance = std::max(squares / count - mean * mean, 0.0);
    return (x - mean) * (x - mean) > kOutlierZScore * kOutlierZScore * variance;
  }
};

// The smallest nonzero range of a dimension. Below it, 1 / step would overflow a float.
constexpr float kRangeMin = 1e-36f;

float ToFloat(double x) { return static_cast<float>(std::clamp<double>(x, -FLT_MAX, FLT_MAX)); }

}  // namespace

size_t CodeBytes(Quantization requested, Metric metric, uint32_t dimension) {
  const Quantization quantization = EffectiveQuantization(requested, metric, dimension);
  if (IsLowBit(quantization)) return LowBitCodeBytes(dimension, BitsPerDimension(quantization));
  return quantization == Quantization::kNone ? 0 : RoundUp(dimension, kSq8CodeAlignmentBytes);
}

void* AlignedBuffer::Resize(size_t bytes) {
  if (memory_.size() < bytes + 64) memory_.resize(bytes + 64);
  const auto address = reinterpret_cast<uintptr_t>(memory_.data());
  start_ = memory_.data() + ((address + 63) / 64 * 64 - address);
  return start_;
}

namespace {

using TrainingRowReader = Sq8Quantizer::TrainingRowReader;

// Computes per-dimension statistics over the rows with outliers[i] == 0.
std::vector<DimensionStats> ComputeDimensionStats(size_t dimension,
                                                  const std::vector<uint8_t>& outliers,
                                                  const TrainingRowReader& sample) {
  std::vector<DimensionStats> stats(dimension);
  std::vector<float> row(dimension);
  for (size_t i = 0; i < outliers.size(); ++i) {
    if (outliers[i] != 0) continue;
    sample(i, row.data());
    for (size_t d = 0; d < dimension; ++d) stats[d].Add(row[d]);
  }
  return stats;
}

// Marks new outlier rows and returns how many it marked. Marks none if the total would then exceed
// one row in kOutlierDivisor.
size_t MarkOutliers(const std::vector<DimensionStats>& stats, size_t inlier_count,
                    std::vector<uint8_t>* outliers, const TrainingRowReader& sample) {
  std::vector<float> row(stats.size());
  std::vector<size_t> found;
  for (size_t i = 0; i < outliers->size(); ++i) {
    if ((*outliers)[i] != 0) continue;
    sample(i, row.data());
    for (size_t d = 0; d < row.size(); ++d) {
      if (!stats[d].IsOutlier(row[d], static_cast<double>(inlier_count))) continue;
      found.push_back(i);
      break;
    }
    if (outliers->size() - inlier_count + found.size() > outliers->size() / kOutlierDivisor)
      return 0;
  }
  for (const size_t i : found) (*outliers)[i] = 1;
  return found.size();
}

}  // namespace

Sq8Quantizer Sq8Quantizer::Train(Metric metric, size_t dimension, size_t count,
                                 const TrainingRowReader& sample, const Kernels& kernels) {
  VECTRON_CHECK(count > 0);
  std::vector<float> low(dimension, 0.0f);
  std::vector<float> range(dimension, 255.0f);
  bool integral = metric != Metric::kCosine;
  std::vector<float> row(dimension);
  for (size_t i = 0; i < count && integral; ++i) {
    sample(i, row.data());
    integral = std::all_of(row.begin(), row.end(), IsByte);
  }
  if (integral) return Sq8Quantizer(metric, std::move(low), std::move(range), true, kernels);

  std::vector<uint8_t> outliers(count, 0);
  size_t inlier_count = count;
  std::vector<DimensionStats> stats = ComputeDimensionStats(dimension, outliers, sample);
  for (size_t round = 0; round < kOutlierRoundsMax && metric != Metric::kDot; ++round) {
    const size_t found = MarkOutliers(stats, inlier_count, &outliers, sample);
    if (found == 0) break;
    inlier_count -= found;
    stats = ComputeDimensionStats(dimension, outliers, sample);
  }
  // Add a margin because a small sample underestimates the true range.
  const double margin_fraction =
      metric == Metric::kDot ? kDotMargin : 1 / (2 * std::sqrt(static_cast<double>(inlier_count)));
  for (size_t d = 0; d < dimension; ++d) {
    const double margin = (stats[d].max_value - stats[d].min_value) * margin_fraction;
    const double min_value = stats[d].min_value - margin;
    const double max_value = stats[d].max_value + margin;
    low[d] = ToFloat(min_value);
    range[d] = max_value > min_value ? std::max(ToFloat(max_value - min_value), kRangeMin) : 0.0f;
  }
  return Sq8Quantizer(metric, std::move(low), std::move(range), false, kernels);
}

Sq8Quantizer::Sq8Quantizer(Metric metric, std::vector<float> low, std::vector<float> range,
                           bool integral, const Kernels& kernels)
    : Quantizer(metric, low.size(),
                CodeBytes(Quantization::kSq8, metric, static_cast<uint32_t>(low.size()))),
      integral_(integral),
      kernels_(&kernels),
      low_(std::move(low)),
      range_(std::move(range)),
      step_(low_.size()),
      inverse_step_(low_.size()) {
  VECTRON_CHECK(low_.size() == range_.size());
  for (size_t d = 0; d < low_.size(); ++d) step_[d] = range_[d] / 255.0f;
  if (!is_dot()) ChooseSteps();
  CenterRanges();
  // If the step is 0, FLT_MAX makes every value except the origin count as out of range.
  for (size_t d = 0; d < low_.size(); ++d) {
    inverse_step_[d] = step_[d] > 0 ? ToFloat(1.0 / step_[d]) : FLT_MAX;
  }
}

// A step's contribution to a distance is step^2 for l2 and cosine, and the step itself for
// manhattan. This function rounds each step up so that its contribution is an integer multiple of a
// common unit. That integer is the dimension's weight, and the widest step gets the maximum weight.
//
// If using the widest step for all dimensions would cost less than one bit of precision, the
// function does that instead, because the unweighted kernels are faster.
void Sq8Quantizer::ChooseSteps() {
  if (integral_) return;
  const bool squares = metric_ != Metric::kManhattan;
  const auto contribution_of = [&](double step) { return squares ? step * step : step; };
  const double half = metric_ == Metric::kCosine ? 0.5 : 1;  // |a - b|^2 = 2 (1 - cos(a, b))
  float widest_step = 0;
  double total = 0;
  for (const float step : step_) {
    widest_step = std::max(widest_step, step);
    total += contribution_of(step);
  }
  const double widest = contribution_of(widest_step);
  const double dimension = static_cast<double>(step_.size());
  const WeightLimits& limits = squares ? kL2WeightLimits : kL1WeightLimits;
  uint32_t weight_max = 1;
  if (dimension * widest > contribution_of(2) * total) {
    // Rounding up adds less than 1 to each weight.
    const double headroom = static_cast<double>(limits.sum_max) - dimension;
    const double relative_total = total > 0 ? total / widest : dimension;
    weight_max =
        static_cast<uint32_t>(std::clamp<double>(headroom / relative_total, 1, limits.weight_max));
  }
  if (weight_max == 1) {
    std::fill(step_.begin(), step_.end(), widest_step);
    scale_ = half * widest;
    return;
  }
  const double unit = widest / weight_max;
  scale_ = half * unit;
  weights_.assign(padded_bytes_, 0);
  for (size_t d = 0; d < step_.size(); ++d) {
    const double weight =
        std::clamp<double>(std::ceil(contribution_of(step_[d]) / unit - 1e-6), 1, weight_max);
    weights_[d] = static_cast<int16_t>(weight);
    step_[d] = ToFloat(squares ? std::sqrt(unit * weight) : unit * weight);
  }
}

// If a dimension's step is wider than its range requires, splits the unused codes evenly between
// both ends of the range, so that values below the range remain distinguishable from its minimum.
// A step of 0 (all training rows are equal) is replaced by a tiny step, so that the trained value
// maps to about the middle code, and clearly different values clip to 0 or 255.
void Sq8Quantizer::CenterRanges() {
  origin_ = low_;
  if (integral_ || is_dot()) return;
  for (size_t d = 0; d < low_.size(); ++d) {
    if (step_[d] == 0) {
      step_[d] = std::max(std::nextafter(std::abs(low_[d]), FLT_MAX) - std::abs(low_[d]), FLT_MIN);
    }
    const double excess = 255.0 * step_[d] - range_[d];
    if (excess > 0) origin_[d] = ToFloat(low_[d] - excess / 2);
  }
}

size_t Sq8Quantizer::Encode(const float* vector, uint8_t* code) const {
  size_t out_of_range =
      kernels_->encode(vector, origin_.data(), inverse_step_.data(), low_.size(), code);
  std::memset(code + low_.size(), 0, padded_bytes_ - low_.size());
  if (integral_) {
    out_of_range = 0;
    for (size_t d = 0; d < low_.size(); ++d)
      out_of_range += static_cast<float>(code[d]) != vector[d];
  }
  return out_of_range;
}

void Sq8Quantizer::Decode(const uint8_t* code, float* vector) const {
  for (size_t d = 0; d < low_.size(); ++d) {
    vector[d] = origin_[d] + step_[d] * static_cast<float>(code[d]);
  }
}

float Sq8Quantizer::Norm(const uint8_t* code) const {
  double squares = 0;
  for (size_t d = 0; d < low_.size(); ++d) {
    const double x = origin_[d] + step_[d] * static_cast<float>(code[d]);
    squares += x * x;
  }
  return ToFloat(std::sqrt(squares));
}

void Sq8Quantizer::Prepare(const float* query, PreparedQuery* prepared) const {
  if (is_dot()) {
    PrepareDot(query, prepared);
    return;
  }
  thread_local std::vector<uint8_t> code;
  code.resize(padded_bytes_);
  kernels_->encode(query, origin_.data(), inverse_step_.data(), low_.size(), code.data());
  std::memset(code.data() + low_.size(), 0, padded_bytes_ - low_.size());
  PrepareCode(code.data(), prepared);
}

void Sq8Quantizer::PrepareCode(const uint8_t* code, PreparedQuery* prepared) const {
  if (is_dot()) {
    thread_local std::vector<float> decoded;
    decoded.resize(low_.size());
    Decode(code, decoded.data());
    PrepareDot(decoded.data(), prepared);
    return;
  }
  if (compares_bytes()) {
    std::memcpy(prepared->values.Resize(padded_bytes_), code, padded_bytes_);
    return;
  }
  auto* values = static_cast<int16_t*>(prepared->values.Resize(padded_bytes_ * sizeof(int16_t)));
  for (size_t d = 0; d < padded_bytes_; ++d) values[d] = code[d];
}

// <query, x> = <query, low> + sum of query[d] * step[d] * code[d]. The factors query[d] * step[d]
// are multiplied by `scale` and rounded to integers. `scale` is a power of two, so multiplying by
// it is exact. It is chosen so that each integer fits in 16 bits and 255 times their sum fits in 31
// bits.
void Sq8Quantizer::PrepareDot(const float* query, PreparedQuery* prepared) const {
  auto* values = static_cast<int16_t*>(prepared->values.Resize(padded_bytes_ * sizeof(int16_t)));
  const ScaledQuerySums sums =
      kernels_->sum_scaled_query(query, low_.data(), step_.data(), low_.size());
  const bool is_in_range =
      sums.largest > kFactorMin && sums.total < kFactorMax && std::abs(sums.offset) < kFactorMax;
  double largest = sums.largest;
  double total = sums.total * kSumSafetyFactor;
  double offset = sums.offset;
  if (!is_in_range) {
    largest = total = offset = 0;
    for (size_t d = 0; d < low_.size(); ++d) {
      const double factor = std::abs(static_cast<double>(query[d]) * step_[d]);
      largest = std::max(largest, factor);
      total += factor;
      offset += static_cast<double>(query[d]) * low_[d];
    }
  }
  // Rounding can add 0.5 per dimension.
  const double headroom =
      (2147483647.0 / 255 - static_cast<double>(low_.size())) / std::max(total, 1e-300);
  const double limit = std::min(32'766.0 / std::max(largest, 1e-300), headroom);
  const double scale = std::ldexp(1.0, std::clamp(std::ilogb(limit), -1000, 1000));
  if (is_in_range) {
    kernels_->quantize_scaled_query(query, step_.data(), static_cast<float>(scale), low_.size(),
                                    values);
  } else {
    for (size_t d = 0; d < low_.size(); ++d) {
      values[d] = static_cast<int16_t>(std::rint(static_cast<double>(query[d]) * step_[d] * scale));
    }
  }
  std::fill(values + low_.size(), values + padded_bytes_, int16_t{0});
  // Clamp so that neither multiplying by a 31-bit sum nor adding the bias can overflow.
  prepared->bias = static_cast<float>(std::clamp(-offset, -1e37, 1e37));
  prepared->scale = static_cast<float>(-std::min(1 / scale, 1e28));
}

double Sq8Quantizer::ToHitDistance(float distance) const {
  if (is_dot()) return distance;
  const double scaled = scale_ * static_cast<double>(distance);
  return metric_ == Metric::kL2 ? std::sqrt(scaled) : scaled;
}

bool Sq8Quantizer::IsFarOutOfRange(const float* query) const {
  // For manhattan, clipping reduces the distances to all vectors by the same amount.
  if (is_dot() || metric_ == Metric::kManhattan) return false;
  // The trained ranges form a box. A query is far out of range if its distance to the box exceeds
  // 1/8 of the box's diagonal.
  constexpr float kSquaredOvershootRatioMax = 1.0f / 64;
  float outside = 0;
  float squares = 0;
  for (size_t d = 0; d < low_.size(); ++d) {
    const float middle = low_[d] + range_[d] / 2;
    const float overshoot = std::max(0.0f, std::abs(query[d] - middle) - range_[d] / 2);
    outside += overshoot * overshoot;
    squares += range_[d] * range_[d];
  }
  return outside > kSquaredOvershootRatioMax * squares;
}

double Sq8Quantizer::ErrorBound(const float* query, const PreparedQuery& prepared) const {
  constexpr double kHalf = 0.501;  // Half a step, plus slack for float rounding.
  if (is_dot()) {
    double sum = 0;
    double magnitude = 0;  // Bound on the sum of the absolute products.
    for (size_t d = 0; d < low_.size(); ++d) {
      const double x = std::abs(static_cast<double>(query[d]));
      sum += x * step_[d];
      magnitude += x * std::max(std::abs(low_[d]), std::abs(low_[d] + range_[d]));
    }
    if (magnitude > kFactorMax) return HUGE_VAL;
    // PrepareDot rounds the factors query[d] * step[d], which adds to the error.
    const double factors = 255.0 * static_cast<double>(low_.size() * -prepared.scale);
    return kHalf * (sum + factors) + kRelativeRoundingError * magnitude;
  }
  double squares = 0;
  double query_squares = 0;
  double sum = 0;
  for (size_t d = 0; d < low_.size(); ++d) {
    const double step = step_[d];
    const double steps =
        std::clamp((query[d] - static_cast<double>(origin_[d])) / step, 0.0, 255.0);
    const double rounding_error = step * (std::abs(steps - std::rint(steps)) + kHalf - 0.5);
    squares += step * step;
    query_squares += rounding_error * rounding_error;
    sum += kHalf * step + rounding_error;
  }
  if (metric_ == Metric::kManhattan) return sum;
  return kHalf * std::sqrt(squares) + std::sqrt(query_squares);
}

float Sq8Quantizer::MaxCodeDistance(double distance, double error) const {
  if (is_dot()) return ToFloat(distance + error);
  // Cosine distance is half the squared l2 distance of the normalized vectors.
  if (metric_ == Metric::kCosine) distance = std::sqrt(2 * (distance + kRelativeRoundingError));
  const double max_value = (distance + error) * (1 + kRelativeRoundingError);
  if (metric_ == Metric::kManhattan) return ToFloat(max_value / scale_);
  return ToFloat(max_value * max_value / (metric_ == Metric::kCosine ? 2 * scale_ : scale_));
}

// Computes the integer sums of absolute or squared differences.
void Sq8Quantizer::Sums(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                        uint32_t* sums) const {
  const int16_t* query = prepared.values.As<int16_t>();
  if (compares_bytes()) {
    kernels_->l1_codes(prepared.values.As<uint8_t>(), rows, count, padded_bytes_, sums);
  } else if (metric_ == Metric::kManhattan) {
    kernels_->l1_weighted_codes(query, weights_.data(), rows, count, padded_bytes_, sums);
  } else if (weights_.empty()) {
    kernels_->l2_codes(query, rows, count, padded_bytes_, sums);
  } else {
    kernels_->l2_weighted_codes(query, weights_.data(), rows, count, padded_bytes_, sums);
  }
}

void Sq8Quantizer::Distances(const PreparedQuery& prepared, const std::byte* const* rows,
                             size_t count, float* distances) const {
  while (count > 0) {
    const size_t batch = std::min(count, kBatch);
    if (!is_dot()) {
      uint32_t sums[kBatch];
      Sums(prepared, rows, batch, sums);
      for (size_t i = 0; i < batch; ++i) distances[i] = static_cast<float>(sums[i]);
    } else {
      int32_t sums[kBatch];
      kernels_->dot_codes(prepared.values.As<int16_t>(), rows, batch, padded_bytes_, sums);
      for (size_t i = 0; i < batch; ++i) {
        distances[i] = prepared.bias + prepared.scale * static_cast<float>(sums[i]);
      }
    }
    rows += batch;
    distances += batch;
    count -= batch;
  }
}

}  // namespace vectron::index
