#pragma once

#include <vector>

#include "index/common/quantizer.h"

namespace vectron::index {

// Models the error that 8-bit scalar quantization adds to the distances from one query. A "step" is
// the width of one quantization interval in a dimension. A "code distance" is a distance computed
// from quantized vectors.
//
// The model assumes that each component's rounding error is uniform within half a step in either
// direction. The error is modeled instead of measured on search results, because those results were
// selected for their small code distances and would give an estimate that is too low.
class QuantizationErrorModel {
 public:
  // `query` comes from VectorSpace::Prepare and must outlive this object.
  QuantizationErrorModel(Metric metric, const Sq8Quantizer& quantizer, const float* query);

  // Returns whether the model benefits from AddSample. If the step varies between dimensions, the
  // error depends on which dimensions contribute most to the distances of nearby vectors. Samples
  // provide that information. Without samples, the model assumes the widest step.
  bool needs_samples() const { return needs_samples_; }
  // Adds a sample: a vector near the query. For the cosine metric, `vector` must be normalized.
  void AddSample(const float* vector);

  // Considers the vectors whose exact distance from the query is `distance`. Returns the number of
  // standard deviations by which `code_distance` exceeds their mean code distance. A search that
  // discards candidates beyond `code_distance` misses the fraction NormalTailProbability(z-score)
  // of those vectors. Both arguments are in the units of Hit::distance.
  double ZScore(double distance, double code_distance) const;

 private:
  const Metric metric_;
  const float* const query_;
  bool needs_samples_ = false;
  std::vector<double> squared_steps_;
  // Sum of squared_steps_. For the dot product metric, term d is multiplied by query[d]^2.
  double squared_step_sum_ = 0;
  double step_sum_ = 0;
  double fourth_power_sum_ = 0;  // Sum of step^4.
  double squared_step_max_ = 0;
  // Sum of squared differences between the samples and the query.
  double squared_difference_sum_ = 0;
  double weighted_difference_sum_ = 0;  // The same sum, weighted by the squared steps.
};

}  // namespace vectron::index
