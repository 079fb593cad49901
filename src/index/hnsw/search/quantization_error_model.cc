#include "index/hnsw/search/quantization_error_model.h"

#include <algorithm>
#include <cfloat>
#include <cmath>

namespace vectron::index {

QuantizationErrorModel::QuantizationErrorModel(Metric metric, const Sq8Quantizer& quantizer,
                                               const float* query)
    : metric_(metric), query_(query), squared_steps_(quantizer.dimension()) {
  for (size_t d = 0; d < squared_steps_.size(); ++d) {
    const double step = quantizer.step()[d];
    const double factor = metric == Metric::kDot ? query[d] : 1.0;
    const double square = step * step;
    squared_steps_[d] = square;
    squared_step_sum_ += square * factor * factor;
    step_sum_ += step;
    fourth_power_sum_ += square * square;
    squared_step_max_ = std::max(squared_step_max_, square);
  }
  const bool is_l2_or_cosine = metric == Metric::kL2 || metric == Metric::kCosine;
  constexpr double kUniformStepsRatio = 0.9;
  needs_samples_ =
      is_l2_or_cosine && squared_step_sum_ < kUniformStepsRatio * squared_step_max_ *
                                                 static_cast<double>(squared_steps_.size());
}

void QuantizationErrorModel::AddSample(const float* vector) {
  for (size_t d = 0; d < squared_steps_.size(); ++d) {
    const double difference = static_cast<double>(vector[d]) - query_[d];
    squared_difference_sum_ += difference * difference;
    weighted_difference_sum_ += difference * difference * squared_steps_[d];
  }
}

// `distance` is an exact distance, and `code_distance` is a distance computed from quantized
// vectors. A "step" is the width of one quantization interval. The divisors below are derived as
// follows:
//
// - 12: Rounding one component causes an error with variance step^2 / 12.
// - 6: If both the query and the stored vector are rounded, their two variances add up to
//   step^2 / 6.
// - 4: If two components are less than one step apart, their codes differ by 0 or 1. That
//   difference is a Bernoulli variable, so its variance is at most 1 / 4.
double QuantizationErrorModel::ZScore(double distance, double code_distance) const {
  if (std::isinf(code_distance)) return HUGE_VAL;
  double mean = distance;
  double variance = squared_step_sum_ / 12;
  if (metric_ == Metric::kManhattan) {
    // On average, rounding adds a third of a step to the distance for each pair of equal
    // components, and nothing for components more than one step apart. This bias therefore shrinks
    // as the two vectors get farther apart.
    const double bias_when_far = distance > 0 ? static_cast<double>(squared_steps_.size()) *
                                                    squared_step_sum_ / (6 * distance)
                                              : HUGE_VAL;
    mean += std::min(step_sum_ / 3, bias_when_far);
    variance = squared_step_sum_ / 4;
  } else if (metric_ != Metric::kDot) {
    // The error is modeled on the squared L2 distance, so convert both distances to that. For unit
    // vectors, the cosine distance 1 - cos(a, b) equals |a - b|^2 / 2.
    const bool is_cosine = metric_ == Metric::kCosine;
    const double square = is_cosine ? 2 * distance : distance * distance;
    code_distance = is_cosine ? 2 * code_distance : code_distance * code_distance;
    mean = square + squared_step_sum_ / 6;
    const double weighted_square = squared_difference_sum_ > 0
                                       ? weighted_difference_sum_ / squared_difference_sum_
                                       : squared_step_max_;
    variance = 4 * square * weighted_square / 6 + fourth_power_sum_ / 4;
  }
  return (code_distance - mean) / std::max(std::sqrt(variance), DBL_MIN);
}

}  // namespace vectron::index
