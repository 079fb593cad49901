#pragma once

#include <string>
#include <vector>

#include "gateway/gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// Runs query trees. A batch of plain searches goes directly to Gateway::Search, and any other batch
// is run by a QueryExecutor. For both functions, `gateway` must outlive the call, and `options`
// must have a deadline.
void RunQueries(Gateway* gateway, const Limits& limits, std::string collection,
                std::vector<QueryTree> queries, Select select, RequestOptions options,
                Callback<SearchReport> reply);
// Repeats the query until the best groups are full or no hits are left. With prefetches or an MMR
// candidate limit, groups contain only those candidates, ranked as without grouping.
void RunGroups(Gateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Callback<GroupsReport> reply);

}  // namespace vectron::gateway
