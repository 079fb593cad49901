#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/fields.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"
#include "model/data_ops.h"
#include "model/limits.h"

namespace vectron::api::rest {

// A query parsed from Qdrant's format.
struct ParsedQuery {
  gateway::QueryTree tree;
  PayloadSelector payload;
  VectorSelector vectors;
};

// Returns a Select that includes every payload field and vector that any of the queries requests.
Select UnionOfSelects(const std::vector<ParsedQuery>& queries);
// If `tree->lookup_from` is set but names no vector field, sets its vector field to the one that
// the query searches.
void SetDefaultLookupVectorField(gateway::QueryTree* tree);

// Parse the bodies of …/points/query and …/points/query/batch.
StatusOr<ParsedQuery> ParseQuery(std::string_view body);
StatusOr<std::vector<ParsedQuery>> ParseQueryBatch(std::string_view body, const Limits& limits);

// Parse the bodies of the legacy endpoints …/points/search, recommend and discover, and their batch
// forms.
StatusOr<ParsedQuery> ParseSearch(std::string_view body);
StatusOr<std::vector<ParsedQuery>> ParseSearchBatch(std::string_view body, const Limits& limits);
StatusOr<ParsedQuery> ParseRecommend(std::string_view body);
StatusOr<std::vector<ParsedQuery>> ParseRecommendBatch(std::string_view body, const Limits& limits);
StatusOr<ParsedQuery> ParseDiscover(std::string_view body);
StatusOr<std::vector<ParsedQuery>> ParseDiscoverBatch(std::string_view body, const Limits& limits);

// A query whose hits are grouped by the value of a payload field. If `lookup` is set, each group in
// the response also includes the point in `lookup->collection` whose id equals that value.
struct ParsedGroupQuery {
  struct Lookup {
    std::string collection;
    PayloadSelector payload = PayloadSelector::All();
    VectorSelector vectors;
  };
  gateway::GroupQuery query;
  PayloadSelector payload;
  VectorSelector vectors;
  std::optional<Lookup> lookup;
};
// Parse the bodies of …/points/query/groups, …/points/search/groups and …/points/recommend/groups.
StatusOr<ParsedGroupQuery> ParseQueryGroups(std::string_view body);
StatusOr<ParsedGroupQuery> ParseSearchGroups(std::string_view body);
StatusOr<ParsedGroupQuery> ParseRecommendGroups(std::string_view body);

// Parses the body of …/points/search/matrix/…. That endpoint takes a sample of the points and, for
// each one, finds its nearest neighbors among the other sampled points.
StatusOr<gateway::MatrixQuery> ParseMatrix(std::string_view body, Tenants* tenants);

}  // namespace vectron::api::rest
