#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/collection.h"
#include "common/data_ops.h"
#include "common/limits.h"
#include "gateway/query/query_tree.h"

// What is known of queries before any is carried out: pure functions.

namespace vectron::gateway {

// A query of a tree as it is carried out.
struct QueryNode {
  QueryTree* tree = nullptr;
  QueryNode* parent = nullptr;
  size_t place = 0;  // among the request's queries, or the parent's prefetches
  std::vector<QueryNode*> prefetches;

  // Of one that compares vectors: what shards are asked.
  std::optional<SearchQuery> search;
  float score_factor = 1;      // of their scores
  Select formula_inputs = {};  // what its formula reads of each hit

  bool is_done = false;
  std::vector<ScoredRecord> hits;
};

// The query of the request that the node is a part of.
inline const QueryNode& RootOf(const QueryNode& node) {
  return node.parent == nullptr ? node : RootOf(*node.parent);
}

// Of all trees, each after its prefetches; they stay where they are. An error names the query that
// is wrong in itself: INVALID_ARGUMENT, LIMIT_EXCEEDED.
StatusOr<std::vector<std::unique_ptr<QueryNode>>> PlanQueries(std::vector<QueryTree>* trees,
                                                              const Limits& limits);

// "query 2: prefetch[0]"; of `query_count` queries in the request.
std::string PlaceOf(const QueryNode& node, size_t query_count);
// With the place before the message, if it needs one.
Status AtPlace(const Status& status, const QueryNode& node, size_t query_count);

// Whether it only puts together, or scores, what its prefetches found.
bool IsMerge(const QueryTree& tree);
// Whether it is a plain search, for a vector that was given.
bool IsPlainSearch(const QueryTree& tree);

// Of a query that compares vectors, once all are known (see VectorInput): fills `search` but for
// the filter. INVALID_ARGUMENT, UNSUPPORTED.
Status PlanSearch(const VectorConfig& config, QueryNode* node);
bool ComparesVectors(const QueryTree& tree);

// Calls visit(VectorInput&) for each vector that the query itself names.
template <typename Visit>
void VisitVectors(QueryTree* tree, const Visit& visit) {
  const auto visit_pairs = [&](std::vector<ContextPair>& pairs) {
    for (ContextPair& pair : pairs) {
      visit(pair.positive);
      visit(pair.negative);
    }
  };
  if (auto* nearest = std::get_if<NearestQuery>(&tree->query)) {
    visit(nearest->vector);
  } else if (auto* recommend = std::get_if<RecommendQuery>(&tree->query)) {
    for (VectorInput& vector : recommend->positives) visit(vector);
    for (VectorInput& vector : recommend->negatives) visit(vector);
  } else if (auto* discover = std::get_if<DiscoverQuery>(&tree->query)) {
    visit(discover->target);
    visit_pairs(discover->pairs);
  } else if (auto* context = std::get_if<ContextQuery>(&tree->query)) {
    visit_pairs(context->pairs);
  } else if (auto* feedback = std::get_if<FeedbackQuery>(&tree->query)) {
    visit(feedback->target);
    for (FeedbackQuery::Example& example : feedback->examples) visit(example.vector);
  }
}

}  // namespace vectron::gateway
