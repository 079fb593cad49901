#include "index/common/metric_space.h"

#include <fmt/format.h>

#include <algorithm>
#include <cfloat>
#include <cmath>
#include <cstring>

#include "index/common/components.h"

namespace vectron::index {
namespace {

// Sums of squares outside this range lose precision as floats and are recomputed in doubles.
constexpr float kSumOfSquaresMin = 1e-30f;
constexpr float kSumOfSquaresMax = 1e30f;
// Cosine distances below this are also recomputed, because they are within the rounding error of
// computing 1 - cosine in floats.
constexpr float kCosineDistanceMin = 4e-6f;

double PreciseNorm(const float* vector, size_t dimension) {
  double squares = 0;
  for (size_t d = 0; d < dimension; ++d) squares += static_cast<double>(vector[d]) * vector[d];
  return std::sqrt(squares);
}

}  // namespace

Status MetricSpace::Validate(std::span<const float> vector, const char* what) const {
  if (vector.size() != dimension_) {
    return InvalidArgument(
        fmt::format("the {} has {} dimensions, not {}", what, vector.size(), dimension_));
  }
  if (!AreFinite(vector)) {
    for (size_t d = 0; d < dimension_; ++d) {
      if (!std::isfinite(vector[d])) {
        return InvalidArgument(fmt::format("component {} of the {} is not finite", d, what));
      }
    }
  }
  return OkStatus();
}

void MetricSpace::Normalize(const float* vector, float* out) const {
  if (metric_ != Metric::kCosine) {
    std::memcpy(out, vector, dimension_ * sizeof(float));
    return;
  }
  const auto* row = reinterpret_cast<const std::byte*>(vector);
  float squared_norm = 0;
  kernels_->dot_floats(vector, &row, 1, dimension_, &squared_norm);
  if (squared_norm > kSumOfSquaresMin && squared_norm < kSumOfSquaresMax) {
    const auto inverse = static_cast<float>(1 / std::sqrt(static_cast<double>(squared_norm)));
    for (size_t d = 0; d < dimension_; ++d) out[d] = vector[d] * inverse;
    return;
  }
  const double norm = PreciseNorm(vector, dimension_);
  const double inverse = norm == 0 ? 0 : 1 / norm;
  for (size_t d = 0; d < dimension_; ++d) out[d] = static_cast<float>(vector[d] * inverse);
}

void MetricSpace::Prepare(const float* vector, PreparedQuery* prepared) const {
  Normalize(vector, static_cast<float*>(prepared->values.Resize(dimension_ * sizeof(float))));
}

void MetricSpace::FloatDistances(const PreparedQuery& prepared, const std::byte* const* rows,
                                 size_t count, float* distances) const {
  // A result that is too imprecise is set to NaN. The last loop recomputes it in doubles.
  const float* query = prepared.values.As<float>();
  switch (metric_) {
    case Metric::kL2:
      kernels_->l2_floats(query, rows, count, dimension_, distances);
      for (size_t i = 0; i < count; ++i) {
        const bool is_in_range = distances[i] > kSumOfSquaresMin && distances[i] < kSumOfSquaresMax;
        distances[i] = is_in_range ? std::sqrt(distances[i]) : NAN;
      }
      break;
    case Metric::kManhattan:
      kernels_->l1_floats(query, rows, count, dimension_, distances);
      break;
    case Metric::kDot:
      kernels_->dot_floats(query, rows, count, dimension_, distances);
      for (size_t i = 0; i < count; ++i) distances[i] = -distances[i];
      break;
    case Metric::kCosine: {
      constexpr size_t kBatch = 64;
      float squares[kBatch];
      for (size_t first = 0; first < count; first += kBatch) {
        const size_t batch = std::min(kBatch, count - first);
        float* out = distances + first;
        kernels_->dot_norm_floats(query, rows + first, batch, dimension_, out, squares);
        for (size_t i = 0; i < batch; ++i) {
          const bool is_in_range = squares[i] > kSumOfSquaresMin && squares[i] < kSumOfSquaresMax;
          const float distance = 1.0f - out[i] / std::sqrt(squares[i]);
          out[i] = is_in_range && distance > kCosineDistanceMin ? std::min(distance, 2.0f) : NAN;
        }
      }
      break;
    }
  }
  for (size_t i = 0; i < count; ++i) {
    if (!std::isfinite(distances[i])) {
      distances[i] = DoublePrecisionDistance(query, reinterpret_cast<const float*>(rows[i]));
    }
  }
}

float MetricSpace::DoublePrecisionDistance(const float* query, const float* row) const {
  if (metric_ == Metric::kL2 && std::memcmp(query, row, dimension_ * sizeof(float)) == 0) return 0;
  double sum = 0;
  for (size_t d = 0; d < dimension_; ++d) {
    const double x = row[d];
    const double q = query[d];
    switch (metric_) {
      case Metric::kL2:
        sum += (x - q) * (x - q);
        break;
      case Metric::kManhattan:
        sum += std::abs(x - q);
        break;
      case Metric::kCosine:
      case Metric::kDot:
        sum += x * q;
    }
  }
  if (metric_ == Metric::kL2) sum = std::sqrt(sum);
  if (metric_ == Metric::kDot) sum = -sum;
  if (metric_ == Metric::kCosine) {
    // Divide by the query's norm too, because after normalization it is only approximately 1.
    sum = sum == 0
              ? 1
              : std::clamp(1 - sum / PreciseNorm(row, dimension_) / PreciseNorm(query, dimension_),
                           0.0, 2.0);
  }
  return static_cast<float>(std::clamp<double>(sum, -FLT_MAX, FLT_MAX));
}

double MetricSpace::NormOf(std::span<const float> values) const {
  const auto* row = reinterpret_cast<const std::byte*>(values.data());
  float squared_norm = 0;
  kernels_->dot_floats(values.data(), &row, 1, values.size(), &squared_norm);
  return squared_norm > kSumOfSquaresMin && squared_norm < kSumOfSquaresMax
             ? std::sqrt(static_cast<double>(squared_norm))
             : PreciseNorm(values.data(), values.size());
}

}  // namespace vectron::index
