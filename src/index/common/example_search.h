#pragma once

#include <absl/functional/function_ref.h>

#include <optional>
#include <span>
#include <vector>

#include "base/error.h"
#include "base/random.h"
#include "index/common/number_set.h"
#include "index/common/search_options.h"
#include "model/data_ops.h"

namespace vectron::index {

// The example vectors of a recommendation or discovery query, and the function that combines their
// similarities to a point into that point's score. A discovery query can also have a target: a
// vector that the results should be close to.
class ExampleQuery {
 public:
  // `target` is empty if the query has none. Both arguments must outlive this object.
  ExampleQuery(std::span<const float> target, const ExampleScoring& scoring);

  // Returns the target (if any), then the positive examples, then the negative examples.
  const std::vector<std::span<const float>>& vectors() const { return vectors_; }
  // Returns extra query vectors, computed from the examples, whose nearest neighbors are likely to
  // score well.
  std::vector<std::vector<float>> MakeProbeVectors(Metric metric) const;
  // Whether the query has both a target and context pairs (one positive and one negative example
  // each). Points are then ranked first by the number of pairs whose positive example is closer
  // than the negative one, and second by their distance to the target.
  bool HasTargetAndContextPairs() const { return has_target_ && !scoring_.positives.empty(); }
  // Returns the best possible score of a vector that is at least `distance` from the target.
  float ScoreUpperBound(Metric metric, float distance) const;
  // Returns the score of a point, given its distance to each of vectors(). As in Hit::distance,
  // smaller means closer for every metric.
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

// The memory that a search by examples takes for each candidate, besides its distances to the
// examples.
inline constexpr size_t kExampleCandidateBytes = 96;

// What a search by examples needs of an index of dense vectors. It sees only the points that pass
// the search's filter. A point is identified by the slot and the label of a Hit.
class ExampleIndex {
 public:
  using DistancesVisitor = absl::FunctionRef<Status(const Hit&, std::span<const float>)>;

  virtual Metric metric() const = 0;
  virtual const char* plan() const = 0;  // See SearchTrace.
  virtual bool ShouldScan() const = 0;   // Whether there are so few points that all are scored.

  // Like Hnsw::Search, but the distances may be estimates.
  virtual StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                            const SearchOptions& options) const = 0;
  // Visits each of `points`, or all points if it is null, with its distance to each example.
  virtual Status Compare(std::span<const std::span<const float>> examples,
                         const std::vector<Hit>* points, DistancesVisitor visit) const = 0;
  // If Compare gives estimates, returns the same index with exact distances, and otherwise null.
  virtual const ExampleIndex* exact() const { return nullptr; }

  // These return nullopt if the point has been deleted.
  virtual std::optional<std::vector<float>> VectorOf(const Hit& point) const = 0;
  virtual std::optional<std::vector<float>> RandomVector(Random& random) const = 0;

 protected:
  ~ExampleIndex() = default;
};

// Returns up to k hits with the best scores under `query`, best first and with unique labels. Ties
// are broken by options.label_less.
//
// If few vectors match the filter, all are scored. Otherwise the first candidates come from
// searches near the examples and along the direction from the negative to the positive examples.
// The neighbors of the best candidates are then searched until no new candidates appear. All scores
// are exact. Returns the same errors as Hnsw::Search.
StatusOr<std::vector<ScoredHit>> SearchByExamples(const ExampleIndex& index,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

// Overload for sparse vectors, whose labels are the `candidates`. All are scored, including those
// that share no term with any example. find(i, options) must search them for example i.
using ExampleFinder = absl::FunctionRef<StatusOr<std::vector<Hit>>(size_t, const SearchOptions&)>;
StatusOr<std::vector<ScoredHit>> SearchByExamples(const NumberSet& candidates, ExampleFinder find,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);
// Overload for an index whose searches are exact. It scores all of its `count` vectors.
StatusOr<std::vector<ScoredHit>> SearchByExamples(uint64_t count, Metric metric, ExampleFinder find,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options);

}  // namespace vectron::index
