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

void FillFacets(const gateway::AggregationReport& report, ::vectron::v1::FacetResponse* out);
void FillSearchResponse(gateway::SearchReport report, ::vectron::v1::SearchResponse* out);
void FillMatrix(gateway::Matrix matrix, ::vectron::v1::DistanceMatrixResponse* out);
// A request may name a second collection, in which each group's group_by value is looked up as a
// point id. `lookup_result` holds the points that were found there.
void FillGroups(gateway::GroupsReport report, const gateway::RecordsReport& lookup_result,
                ::vectron::v1::QueryGroupsResponse* out);

}  // namespace vectron::api
