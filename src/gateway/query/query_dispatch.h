#pragma once

#include <string>
#include <vector>

#include "gateway/gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// For both functions, `gateway` must outlive the call, and `options` must have a deadline.

// Runs query trees. A batch of plain nearest neighbor searches (see IsPlainSearch) goes directly to
// Gateway::Search, and any other batch is run by a QueryExecutor.
void RunQueries(Gateway* gateway, const Limits& limits, std::string collection,
                std::vector<QueryTree> queries, Select select, RequestOptions options,
                Callback<SearchReport> reply);
// Runs a query that groups its hits by a payload field. Repeats the search until the best groups
// are full or no hits are left. If prefetches or an MMR candidate limit restrict the candidates,
// the groups contain only those candidates, ranked as they would be without grouping.
void RunGroups(Gateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Callback<GroupsReport> reply);

}  // namespace vectron::gateway
