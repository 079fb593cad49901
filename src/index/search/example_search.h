#pragma once

#include <span>
#include <vector>

#include "common/data_ops.h"
#include "index/multi/multi_index.h"
#include "index/sparse/sparse_index.h"
#include "index/vector_index.h"

namespace vectron::index {

// The vectors that a search by examples compares with, and the score that it makes of how similar
// they are. `target` may be empty.
class ExampleQuery {
 public:
  // Both outlive it.
  ExampleQuery(std::span<const float> target, const ExampleScoring& scoring);

  // The target, if there is one; the positives; the negatives.
  const std::vector<std::span<const float>>& vectors() const { return vectors_; }
  // Vectors around which high scores may be, beside the examples themselves.
  std::vector<std::vector<float>> MakeGuides(Metric metric) const;
  // Whether there are pairs and a target: what is on the right side of every pair scores higher the
  // nearer it is to that.
  bool IsByTarget() const { return has_target_ && !scoring_.positives.empty(); }
  // The best score that a vector may have so far from the target, or farther.
  float BestFrom(Metric metric, float distance) const;
  // Of what was found at these distances (as in Hit) to each of vectors().
  float Score(Metric metric, std::span<const float> distances) const;

 private:
  const ExampleScoring& scoring_;
  const bool has_target_;
  std::vector<std::span<const float>> vectors_;
};

struct ScoredHit {
  uint64_t label = 0;
  float score = 0;
};

// The up to k best by the score of `query`, best first, ties by options.label_less; no label twice.
//
// Few matches are all scored. Where there are more, candidates are what lies around the examples
// and in the direction from the negative to the positive ones, and then around the best of them,
// until there are no others. All scores are exact. Errors as VectorIndex::Search.
StatusOr<std::vector<ScoredHit>> SearchByExamples(const VectorIndex& index,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

// The same over sparse vectors, `examples` being query.vectors() with their terms. All are scored,
// including those that share no term with any example.
StatusOr<std::vector<ScoredHit>> SearchByExamples(const SparseIndex& index,
                                                  std::span<const std::vector<TermWeight>> examples,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

// The same over documents of several vectors each; all are scored.
StatusOr<std::vector<ScoredHit>> SearchByExamples(const MultiIndex& index,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

}  // namespace vectron::index
