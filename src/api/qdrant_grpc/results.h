#pragma once

#include <vector>

#include "api/qdrant_grpc/fields.h"
#include "api/rest/qdrant_json/query_json.h"
#include "gateway/gateway.h"
#include "gateway/query/group_lookup.h"

// Converts the gateway's results to response messages. The functions that return a Status fail if
// the conversion exceeds the request's CPU work limit or memory limit (see base/budget.h).

namespace vectron::api::qdrant_grpc {

void FillPointId(const PointId& id, pb::PointId* out);
// See Record::has_string_key.
void FillShardKey(std::string_view tenant, bool has_string_key, pb::ShardKey* out);
// Sets the operation id and the status `Completed`.
void FillUpdateResult(uint64_t operation_id, pb::UpdateResult* out);

Status FillRecords(const gateway::RecordsResult& result, const rest::PayloadSelector& payload,
                   const rest::VectorSelector& vectors, Repeated<pb::RetrievedPoint>* out);
// Converts the hits of query number `index` in `result`.
Status FillHits(const gateway::SearchResult& result, size_t index, const rest::ParsedQuery& query,
                Repeated<pb::ScoredPoint>* out);
void FillQueryError(const gateway::QueryError& error, pb::QueryBatchError* out);
Status FillGroups(const gateway::GroupsWithLookup& result, const rest::ParsedGroupQuery& request,
                  pb::GroupsResult* out);
void FillFacets(const AggregationResult& result, pb::FacetResponse* out);
Status FillMatrix(const gateway::DistanceMatrixResult& matrix, pb::SearchMatrixPairs* out);
Status FillMatrix(const gateway::DistanceMatrixResult& matrix, pb::SearchMatrixOffsets* out);

}  // namespace vectron::api::qdrant_grpc
