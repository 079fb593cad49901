#pragma once

#include "common/data_ops.h"
#include "common/error.h"
#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

// Queries of vectron.v1 and their answers, as the gateway has them. What a message cannot say in
// itself is refused with INVALID_ARGUMENT; the rest is the gateway's to check.

namespace vectron::gateway {

StatusOr<QueryTree> ToQueryTree(const ::vectron::v1::QueryTree& query);
QueryTree ToQueryTree(SearchQuery search);
StatusOr<MatrixQuery> ToMatrixQuery(const ::vectron::v1::DistanceMatrixRequest& request,
                                    const Limits& limits);
StatusOr<GroupQuery> ToGroupQuery(const ::vectron::v1::QueryGroupsRequest& request);
StatusOr<OrderBy> ToOrderBy(const ::vectron::v1::OrderBy& order);

StatusOr<TallyQuery> ToTallyQuery(const ::vectron::v1::FacetRequest& request);

void FillFacets(const TallyReport& report, ::vectron::v1::FacetResponse* out);
// With all that a report can have, unlike EncodeSearchResponse.
void FillSearchResponse(SearchReport report, ::vectron::v1::SearchResponse* out);
void FillMatrix(Matrix matrix, ::vectron::v1::DistanceMatrixResponse* out);
void FillGroups(GroupsReport report, const RecordsReport& looked_up,
                ::vectron::v1::QueryGroupsResponse* out);

}  // namespace vectron::gateway
