#pragma once

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"

// Parsers for Qdrant's query types.

namespace vectron::api::rest {

// Reads the value of "query": a vector or point id for a nearest neighbor search, or an object that
// selects the query type.
Status ReadQueryValue(JsonReader* json, gateway::QueryTree* tree);

// If `key` is a JSON key of a recommend query, reads its value into `query`, sets `status` to OK or
// the parse error, and returns true. Returns false for any other key. These keys are nested under
// "query", except in Qdrant's older recommend endpoints, where they are at the top level.
bool TryReadRecommend(JsonReader* json, std::string_view key, gateway::RecommendQuery* query,
                      Status* status);
// Fails unless the query has at least one positive or negative example.
Status CheckHasExamples(const JsonReader& json, const gateway::RecommendQuery& query);
// Reads {"positive":...,"negative":...}, an array of such pairs, or null.
Status ReadContextPairs(JsonReader* json, std::vector<gateway::ContextPair>* pairs);

}  // namespace vectron::api::rest
