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
#include "shard/read/explainer.h"
#include "shard/read/read_context.h"
#include "shard/shard_options.h"

namespace vectron::shard {

// Finds the ids and scores of one query's hits in one view. Not thread-safe.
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
  index::SearchOptions MakeOptions(const VectorConfig& config);

  bool IsBefore(const index::ScoredHit& a, const index::ScoredHit& b);
  bool HasLowerId(Number a, Number b);
  // Returns an empty key for a number that is not in the view. An error goes to `status_`.
  const std::string& KeyOf(Number number);

  ReadContext& context_;
  const SearchQuery& query_;
  const ReadLimits& limits_;
  Explainer& explainer_;

  Metric sort_metric_ = Metric::kDot;
  std::optional<NumberSet> selected_;  // Absent if nothing needs to be excluded.
  std::string after_key_;
  absl::flat_hash_map<Number, std::string> keys_;  // Of hits that have tied.
  Status status_;
};

}  // namespace vectron::shard
