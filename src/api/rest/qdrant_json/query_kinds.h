#pragma once

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"

// Parsers for Qdrant's query types.

namespace vectron::api::rest {

// Reads the value of "query": a vector or point id for a nearest neighbor search, or an object that
// selects the query type.
Status ReadQueryValue(JsonReader* json, gateway::QueryTree* tree);

// Reads one member of a recommend query, either nested under "query" or at the top level of a
// legacy request. Returns false if `key` is not such a member. Otherwise stores the outcome in
// `status`.
bool TryReadRecommend(JsonReader* json, std::string_view key, gateway::RecommendQuery* query,
                      Status* status);
// Fails unless the query has at least one example.
Status CheckExamples(const JsonReader& json, const gateway::RecommendQuery& query);
// Reads {"positive":...,"negative":...}, an array of such pairs, or null.
Status ReadContext(JsonReader* json, std::vector<gateway::ContextPair>* pairs);

}  // namespace vectron::api::rest
