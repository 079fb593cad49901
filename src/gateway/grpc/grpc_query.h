#pragma once

#include "common/data_ops.h"
#include "common/error.h"
#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

// Conversions between vectron.v1 query messages and the gateway's types. Malformed messages are
// rejected with INVALID_ARGUMENT. The gateway performs all other validation.

namespace vectron::gateway {

StatusOr<QueryTree> ToQueryTree(const ::vectron::v1::QueryTree& query);
QueryTree ToQueryTree(SearchQuery search);
StatusOr<MatrixQuery> ToMatrixQuery(const ::vectron::v1::DistanceMatrixRequest& request,
                                    const Limits& limits);
StatusOr<GroupQuery> ToGroupQuery(const ::vectron::v1::QueryGroupsRequest& request);
StatusOr<OrderBy> ToOrderBy(const ::vectron::v1::OrderBy& order);

StatusOr<AggregationQuery> ToFacetQuery(const ::vectron::v1::FacetRequest& request);

void FillFacets(const AggregationReport& report, ::vectron::v1::FacetResponse* out);
// Unlike EncodeSearchResponse, this supports every field of the report.
void FillSearchResponse(SearchReport report, ::vectron::v1::SearchResponse* out);
void FillMatrix(Matrix matrix, ::vectron::v1::DistanceMatrixResponse* out);
void FillGroups(GroupsReport report, const RecordsReport& looked_up,
                ::vectron::v1::QueryGroupsResponse* out);

}  // namespace vectron::gateway
