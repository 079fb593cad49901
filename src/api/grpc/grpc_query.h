#pragma once

#include "base/error.h"
#include "gateway/gateway.h"
#include "model/data_ops.h"
#include "vectron/v1/vectron.pb.h"

// Conversions between vectron.v1 query messages and the gateway's types. Malformed messages are
// rejected with INVALID_ARGUMENT. The gateway performs all other validation.

namespace vectron::api {

StatusOr<gateway::QueryTree> ToQueryTree(const ::vectron::v1::QueryTree& query);
gateway::QueryTree ToQueryTree(SearchQuery search);
StatusOr<gateway::MatrixQuery> ToMatrixQuery(const ::vectron::v1::DistanceMatrixRequest& request);
StatusOr<gateway::GroupQuery> ToGroupQuery(const ::vectron::v1::QueryGroupsRequest& request);
StatusOr<OrderBy> ToOrderBy(const ::vectron::v1::OrderBy& order);

StatusOr<AggregationQuery> ToFacetQuery(const ::vectron::v1::FacetRequest& request);

void FillFacets(const gateway::MergedAggregationResult& result, ::vectron::v1::FacetResponse* out);
void FillSearchResponse(gateway::SearchResult result, ::vectron::v1::SearchResponse* out);
void FillMatrix(gateway::DistanceMatrixResult matrix, ::vectron::v1::DistanceMatrixResponse* out);
// Fills the response to a QueryGroups request, which groups search hits by the value of a payload
// field. If the request names a lookup collection, each group's value is used as a point id in that
// collection, and `lookup_result` holds the points that were found.
void FillGroups(gateway::GroupsResult result, const gateway::RecordsResult& lookup_result,
                ::vectron::v1::QueryGroupsResponse* out);

}  // namespace vectron::api
