#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/task.h"
#include "gateway/data_gateway.h"
#include "gateway/query/query_plan.h"

// The steps that text queries add to the execution of query trees.

namespace vectron::gateway {

using QueryNodes = std::vector<std::unique_ptr<QueryNode>>;

// {"text": "..."} without a model is also a text to embed. Turns it into a text query if it names a
// payload field with a text index, and no vector field with a model.
void ResolveTextQueries(const cluster::CollectionInfo& info, QueryTree* tree);
inline void ResolveTextQueries(const cluster::CollectionInfo& info, std::vector<QueryTree>* trees) {
  for (QueryTree& tree : *trees) ResolveTextQueries(info, &tree);
}
inline void ResolveTextQueries(const cluster::CollectionInfo& info, GroupQuery* query) {
  ResolveTextQueries(info, &query->query);
}
inline void ResolveTextQueries(const cluster::CollectionInfo&, MatrixQuery*) {}
inline void ResolveTextQueries(const cluster::CollectionInfo&, AggregationQuery*) {}

// Sets the search of a node with a text query, after asking the shards for the statistics of its
// terms. The pointers must stay valid until the task ends. Errors: those of TextPlan::Make.
Task<> PlanTextSearch(DataGateway* gateway, std::string collection, const PayloadSchema* schema,
                      QueryNode* node, RequestOptions options);

// Adds the payload fields that highlights need to `select`. Fails with INVALID_ARGUMENT if a tree
// requests highlights and has no text query.
Status SelectHighlightedFields(const QueryNodes& nodes, Select* select);

// Returns the highlights of each of the root's hits, for the text queries of its tree.
StatusOr<std::vector<std::vector<Highlight>>> HighlightHits(const QueryNode& root);

}  // namespace vectron::gateway
