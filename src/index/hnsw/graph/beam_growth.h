#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "index/common/effort.h"
#include "index/hnsw/graph/candidate_pool.h"

namespace vectron::index {

// Widens the beam of one graph search until a StoppingRule is met. Not thread-safe.
//
// The work of the search is measured by its width: the number of results that are nearer than the
// next node to expand. A best-first search passes through all smaller widths on its way, so growing
// the beam repeats no work.
class BeamGrowth {
 public:
  // The search will reach at least the width `width_min`, which must be at least 1.
  BeamGrowth(StoppingRule rule, size_t width_min);

  // Returns whether the search should stop instead of expanding a node at `distance`. Call it
  // before each expansion.
  bool IsDone(const CandidatePool& results, float distance) {
    while (results.size() >= width_ && results[width_ - 1].distance < distance) {
      if (!Grow(results)) return true;
    }
    return false;
  }

  // Returns the width at which the rule is tested next, or at which the search has stopped.
  size_t width() const { return width_; }
  // Returns how many results the search must keep now, and at most. They exceed the width, because
  // a dropped candidate cannot be expanded when the beam has grown.
  size_t kept_count() const { return KeptCountAt(std::max(width_, width_min_)); }
  size_t kept_count_max() const { return KeptCountAt(width_max_); }

 private:
  // The width grows by StoppingRule::kLateFactor in this many steps.
  static constexpr size_t kStepCount = 8;

  size_t KeptCountAt(size_t width) const { return std::max(rule_.watched_count, 2 * width); }
  size_t WidthAt(size_t step) const;
  // Moves on to the next width, or returns false if the search may stop at this one.
  bool Grow(const CandidatePool& results);

  const StoppingRule rule_;
  const size_t width_min_;
  const size_t width_max_;
  size_t step_ = 0;  // The width is `width_min_` at step kStepCount.
  size_t width_;
  // The ascending distances of the watched results at each of the last steps, by step_ % size.
  std::array<std::vector<float>, kStepCount> history_;
};

}  // namespace vectron::index
