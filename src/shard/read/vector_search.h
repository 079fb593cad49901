#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "index/common/example_search.h"
#include "index/common/search_options.h"
#include "model/data_ops.h"
#include "shard/index/dense_index.h"
#include "shard/read/explainer.h"
#include "shard/read/read_context.h"
#include "shard/shard_options.h"

namespace vectron::shard {

// Finds the ids and scores of one query's hits in one view. Not thread-safe.
//
// The view has postings and IVF indexes as they were. A graph, which is too
// large to copy, moves on during the search. The search makes up for that in two ways: it ignores
// the numbers that are newer than the view, and it scores the points that have died since from the
// view's snapshot. Every other point is in the index throughout, under the same number.
class VectorSearch {
 public:
  // All arguments must outlive this object.
  VectorSearch(ReadContext* context, const SearchQuery* query, const ReadLimits* limits,
               Explainer* explainer)
      : context_(*context), query_(*query), limits_(*limits), explainer_(*explainer) {}

  // Returns the hits best first, with ties broken by id. Call it once.
  StatusOr<std::vector<ScoredRecord>> Run();

 private:
  using Hits = std::vector<index::ScoredHit>;  // The labels are numbers.

  StatusOr<Hits> FindByVector();
  StatusOr<Hits> FindByText(const TextScoring& text);
  // Evaluates the filter, and returns how many points match.
  StatusOr<uint64_t> Select(bool is_sparse);
  index::SearchOptions MakeOptions(const VectorConfig& config, uint32_t chosen_ef);
  void RestrictToSelected(const DenseIndex& index, index::SearchOptions* options);

  StatusOr<Hits> FindDense(const DenseIndex& index, const index::SearchOptions& options);
  StatusOr<Hits> FindInIvf(const index::IvfState& state, const index::SearchOptions& options);
  // Puts the points that have died since the view in their places among `hits`.
  Status AddDeadPoints(const DenseIndex& index, size_t k, Hits* hits);
  StatusOr<Hits> FindSparse(const index::Postings& postings, const index::SearchOptions& options);
  StatusOr<std::vector<index::Hit>> MatchTerms(const index::Postings& postings,
                                               std::span<const uint32_t> dimensions,
                                               std::span<const float> weights,
                                               const index::SearchOptions& options) const;

  bool IsBefore(const index::ScoredHit& a, const index::ScoredHit& b);
  bool HasLowerId(Number a, Number b);
  // Returns an empty key for a number that is not in the view. An error goes to `status_`.
  const std::string& KeyOf(Number number);

  ReadContext& context_;
  const SearchQuery& query_;
  const ReadLimits& limits_;
  Explainer& explainer_;

  size_t field_number_ = 0;
  Metric sort_metric_ = Metric::kDot;
  std::optional<NumberSet> selected_;  // Absent if nothing needs to be excluded.
  std::optional<Roaring> selected_slots_;
  std::string after_key_;
  absl::flat_hash_map<Number, std::string> keys_;  // Of hits that have tied.
  Status status_;
};

}  // namespace vectron::shard
