#pragma once

#include <absl/container/flat_hash_map.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gateway/query/query_tree.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/limits.h"

// Pure functions that validate and plan query trees before execution. As in Qdrant, a query can
// have subqueries, called prefetches, whose hits it rescores or merges.

namespace vectron::gateway {

// The execution state of one query in a tree.
struct QueryNode {
  QueryTree* tree = nullptr;
  QueryNode* parent = nullptr;
  size_t position = 0;  // The index among the request's queries or the parent's prefetches.
  std::vector<QueryNode*> prefetches;

  // The search to send to the shards. Set only for queries that compare vectors or text.
  std::optional<SearchQuery> search;
  float score_factor = 1;      // Multiplies the scores that the shards return.
  Select formula_fields = {};  // The payload fields that a formula or a reranker reads.

  bool is_done = false;
  std::vector<ScoredRecord> hits;
  // The scores of `hits`, which the parent consumes. Kept only to report prefetch results.
  absl::flat_hash_map<PointId, float> scores = {};
};

// Returns the top-level query that `node` belongs to.
inline const QueryNode& RootOf(const QueryNode& node) {
  return node.parent == nullptr ? node : RootOf(*node.parent);
}

// Validates `trees` and returns their nodes in post-order, so that prefetches precede their
// parent. The nodes point into `trees`, whose elements must not move. Fails with INVALID_ARGUMENT
// or LIMIT_EXCEEDED and a message that identifies the invalid query.
StatusOr<std::vector<std::unique_ptr<QueryNode>>> PlanQueries(std::vector<QueryTree>* trees,
                                                              const Limits& limits);

// Returns the node's location for error messages, such as "query 2: prefetch[0]". `query_count` is
// the number of queries in the request.
std::string QueryPathOf(const QueryNode& node, size_t query_count);
// Prefixes the message of `status` with the node's location. Adds no prefix if the node is the
// request's only top-level query.
Status AnnotateWithQueryPath(const Status& status, const QueryNode& node, size_t query_count);

// Returns true if the query does no search of its own: it merges the rankings of its prefetches
// (fusion), or rescores their hits from their payloads, with a formula or a reranking model.
bool RanksPrefetches(const QueryTree& tree);
// Returns true if the query is a nearest neighbor search without prefetches or reranking, and the
// request contains the dense query vector itself rather than a point id.
bool IsPlainSearch(const QueryTree& tree);

// Fills `node->search`, except for the filter. ComparesVectors must be true for the query, and each
// VectorInput in it must already hold a QueryVector (LookUpVectors replaces point ids with their
// vectors). Errors: INVALID_ARGUMENT, UNSUPPORTED.
Status PlanSearch(const VectorConfig& config, QueryNode* node);
// Returns true if the query scores points by their similarity to one or more vectors.
bool ComparesVectors(const QueryTree& tree);

// Calls visit(VectorInput&) for each input of the query, excluding its prefetches.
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
