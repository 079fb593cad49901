#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/fields.h"
#include "base/error.h"
#include "model/data_ops.h"

// Parsers for the JSON bodies of retrieve, scroll, facet and count requests.

namespace vectron::api::rest {

struct RetrieveRequest {
  std::vector<PointId> ids;
  PayloadSelector payload = PayloadSelector::All();
  VectorSelector vectors;
  Tenants tenants = {};
};
StatusOr<RetrieveRequest> ParseRetrieve(std::string_view body);

// Reads the start of a page: a point id, a cursor (EncodeCursor) or null.
Status ReadScrollOffset(JsonReader* json, std::optional<PointId>* from);

struct ScrollRequestBody {
  ScrollQuery query;
  PayloadSelector payload = PayloadSelector::All();
  VectorSelector vectors;
  Tenants tenants = {};
};
StatusOr<ScrollRequestBody> ParseScroll(std::string_view body);

// Parses a facet request, which counts the points for each value of the payload field "key". It may
// also have a "limit" and a "filter". Counts are always exact.
StatusOr<AggregationQuery> ParseFacet(std::string_view body, Tenants* tenants);

// Parses a count request and returns its filter. "exact" is ignored because counts are always
// exact.
StatusOr<FilterRef> ParseCount(std::string_view body, Tenants* tenants);

}  // namespace vectron::api::rest
