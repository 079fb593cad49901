#pragma once

#include <vector>

#include "index/quantizer.h"

namespace vectron::index {

// Models how quantization perturbs the distances from one query. The model is derived from the
// quantizer's steps, assuming that rounding moves each component uniformly by up to half a step in
// either direction. Measuring the error on search results would underestimate it, because those
// results were selected by their quantized distances.
class QuantizationErrorModel {
 public:
  // `query` comes from VectorSpace::Prepare and must outlive this object.
  QuantizationErrorModel(Metric metric, const Sq8Quantizer& quantizer, const float* query);

  // Returns whether the model benefits from AddSample. If steps differ in width, the error depends
  // on the dimensions in which nearby vectors differ from the query. Without samples, the model
  // assumes the widest step.
  bool needs_samples() const { return needs_samples_; }
  // Adds a vector near the query. It must be normalized for cosine.
  void AddSample(const float* vector);

  // Returns the number of standard deviations by which `code_distance` exceeds the mean code
  // distance of vectors at the exact `distance`. A search that prunes at `code_distance` misses the
  // fraction NormalTailProbability(z-score) of those vectors. Both arguments are in the units of
  // Hit::distance.
  double ZScore(double distance, double code_distance) const;

 private:
  const Metric metric_;
  const float* const query_;
  bool needs_samples_ = false;
  std::vector<double> squared_steps_;
  double square_sum_ = 0;  // Sum of squared_steps_, weighted by the squared query for dot.
  double step_sum_ = 0;
  double fourth_power_sum_ = 0;  // Sum of step^4.
  double squared_step_max_ = 0;
  double squared_difference_sum_ =
      0;  // Sum of squared differences between the samples and the query.
  double weighted_difference_sum_ = 0;  // The same sum, weighted by the squared steps.
};

}  // namespace vectron::index
