#pragma once

#include "api/qdrant_grpc/fields.h"
#include "api/rest/qdrant_json/query_json.h"

// Converts query requests to the types that the REST API uses, so both APIs have the same defaults.

namespace vectron::api::qdrant_grpc {

StatusOr<rest::ParsedQuery> ToQuery(const pb::QueryPoints& request);
StatusOr<rest::ParsedQuery> ToQuery(const pb::SearchPoints& request);
StatusOr<rest::ParsedQuery> ToQuery(const pb::RecommendPoints& request);
StatusOr<rest::ParsedQuery> ToQuery(const pb::DiscoverPoints& request);

StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::QueryPointGroups& request);
StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::SearchPointGroups& request);
StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::RecommendPointGroups& request);

StatusOr<gateway::MatrixQuery> ToMatrixQuery(const pb::SearchMatrixPoints& request);

}  // namespace vectron::api::qdrant_grpc
