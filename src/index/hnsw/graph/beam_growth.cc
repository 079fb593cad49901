#include "index/hnsw/graph/beam_growth.h"

#include <algorithm>
#include <cmath>

namespace vectron::index {

BeamGrowth::BeamGrowth(StoppingRule rule, size_t width_min)
    : rule_(rule),
      width_min_(width_min),
      width_max_(std::max<size_t>(width_min, StoppingRule::kWidthMax)),
      width_(WidthAt(0)) {}

size_t BeamGrowth::WidthAt(size_t step) const {
  const double exponent = static_cast<double>(step) / kStepCount - 1;
  const double width =
      static_cast<double>(width_min_) * std::pow(StoppingRule::kLateFactor, exponent);
  return std::min(static_cast<size_t>(std::ceil(width)), width_max_);
}

bool BeamGrowth::Grow(const CandidatePool& results) {
  if (width_ == width_max_) return false;
  const size_t count = std::min(results.size(), rule_.watched_count);
  std::vector<float>& distances = history_[step_ % kStepCount];
  // The early results are those of kStepCount steps ago that are still among the watched ones.
  const auto early_count = static_cast<size_t>(
      std::upper_bound(distances.begin(), distances.end(), results[count - 1].distance) -
      distances.begin());
  if (early_count + rule_.late_count_max >= rule_.watched_count) return false;
  distances.resize(count);
  for (size_t i = 0; i < count; ++i) distances[i] = results[i].distance;
  width_ = WidthAt(++step_);
  return true;
}

}  // namespace vectron::index
