#include "index/search/quantization_error_model.h"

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
    square_sum_ += square * factor * factor;
    step_sum_ += step;
    fourth_power_sum_ += square * square;
    squared_step_max_ = std::max(squared_step_max_, square);
  }
  const bool squares_distances = metric == Metric::kL2 || metric == Metric::kCosine;
  constexpr double kUniformStepsRatio = 0.9;
  needs_samples_ =
      squares_distances && square_sum_ < kUniformStepsRatio * squared_step_max_ *
                                             static_cast<double>(squared_steps_.size());
}

void QuantizationErrorModel::AddSample(const float* vector) {
  for (size_t d = 0; d < squared_steps_.size(); ++d) {
    const double difference = static_cast<double>(vector[d]) - query_[d];
    squared_difference_sum_ += difference * difference;
    weighted_difference_sum_ += difference * difference * squared_steps_[d];
  }
}

// The rounding error of one component has variance step^2 / 12, and the errors of the two vectors
// add. For vectors much closer together than one step, most components share a code and a few
// differ by one, so each component's code difference is approximately a Bernoulli variable.
double QuantizationErrorModel::ZScore(double distance, double code_distance) const {
  if (std::isinf(code_distance)) return HUGE_VAL;
  double mean = distance;
  double variance = square_sum_ / 12;
  if (metric_ == Metric::kManhattan) {
    // On average, rounding adds a third of a step to the distance for each pair of equal
    // components, and nothing for components more than one step apart. The bias therefore shrinks
    // when the mean difference between components is many steps.
    const double bias_when_far =
        distance > 0 ? static_cast<double>(squared_steps_.size()) * square_sum_ / (6 * distance)
                     : HUGE_VAL;
    mean += std::min(step_sum_ / 3, bias_when_far);
    variance = square_sum_ / 4;
  } else if (metric_ != Metric::kDot) {
    // Rounding errors add to the squared distance. 1 - cos(a, b) = |a - b|^2 / 2.
    const bool is_half_square = metric_ == Metric::kCosine;
    const double square = is_half_square ? 2 * distance : distance * distance;
    code_distance = is_half_square ? 2 * code_distance : code_distance * code_distance;
    mean = square + square_sum_ / 6;
    const double weighted_square = squared_difference_sum_ > 0
                                       ? weighted_difference_sum_ / squared_difference_sum_
                                       : squared_step_max_;
    variance = 4 * square * weighted_square / 6 + fourth_power_sum_ / 4;
  }
  return (code_distance - mean) / std::max(std::sqrt(variance), DBL_MIN);
}

}  // namespace vectron::index
