#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/limits.h"
#include "gateway/query/query_tree.h"
#include "gateway/rest/dialect/fields.h"

namespace vectron::gateway::rest {

// A query as the dialect has it.
struct ParsedQuery {
  QueryTree tree;
  PayloadSelector payload;
  VectorSelector vectors;
  // More hits were asked for than there may be: that is wrong if there are so many.
  bool is_limit_cut = false;
};

// …/points/query and …/points/query/batch.
StatusOr<ParsedQuery> ParseQuery(std::string_view body, const Limits& limits);
StatusOr<std::vector<ParsedQuery>> ParseQueryBatch(std::string_view body, const Limits& limits);

// What it replaced: …/points/search, recommend and discover, each of which also has a batch.
StatusOr<ParsedQuery> ParseSearch(std::string_view body, const Limits& limits);
StatusOr<std::vector<ParsedQuery>> ParseSearchBatch(std::string_view body, const Limits& limits);
StatusOr<ParsedQuery> ParseRecommend(std::string_view body, const Limits& limits);
StatusOr<std::vector<ParsedQuery>> ParseRecommendBatch(std::string_view body, const Limits& limits);
StatusOr<ParsedQuery> ParseDiscover(std::string_view body, const Limits& limits);
StatusOr<std::vector<ParsedQuery>> ParseDiscoverBatch(std::string_view body, const Limits& limits);

// Hits by groups, and, if it is asked for, the points of another collection that have the groups'
// values as ids.
struct ParsedGroups {
  struct Lookup {
    std::string collection;
    PayloadSelector payload = PayloadSelector::All();
    VectorSelector vectors;
  };
  GroupQuery query;
  PayloadSelector payload;
  VectorSelector vectors;
  std::optional<Lookup> lookup;
};
// …/points/query/groups, …/points/search/groups, …/points/recommend/groups.
StatusOr<ParsedGroups> ParseQueryGroups(std::string_view body, const Limits& limits);
StatusOr<ParsedGroups> ParseSearchGroups(std::string_view body, const Limits& limits);
StatusOr<ParsedGroups> ParseRecommendGroups(std::string_view body, const Limits& limits);

// …/points/search/matrix/…: the nearest to each point of a sample, among the sample.
StatusOr<MatrixQuery> ParseMatrix(std::string_view body, const Limits& limits);

}  // namespace vectron::gateway::rest
