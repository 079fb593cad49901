#pragma once

#include <string>
#include <vector>

#include "base/runtime.h"
#include "gateway/data_gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// For all functions, `gateway` must outlive the call, and `options` must have a deadline.

// If all queries are for the same tenants, makes these the tenants of the request and returns true.
bool MoveTenantsToOptions(std::vector<QueryTree>* queries, RequestOptions* options);

// Runs a batch of queries, each of which may have nested subqueries. If all of them are plain
// nearest neighbor searches (see IsPlainSearch), the batch goes directly to DataGateway::Search.
// Otherwise a QueryExecutor runs it.
void RunQueries(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                std::string collection, std::vector<QueryTree> queries, Select select,
                RequestOptions options, Callback<SearchResult> reply);

// Like RunQueries, but an invalid query, or one that refers to a missing point or collection, does
// not fail the others if it has `may_fail_alone`. After such an error, each half of the batch is
// run again, until the queries that cause it are found.
void RunQueriesIsolatingErrors(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                               const std::string& collection, std::vector<QueryTree> queries,
                               const Select& select, const RequestOptions& options,
                               Callback<SearchResult> reply);

// Runs a query that groups its hits by a payload field. Repeats the search until each of the
// top-ranked groups has the requested number of hits, or no hits are left.
//
// A query may have a fixed set of candidates: the results of its prefetches (subqueries), or the
// candidates for MMR (maximal marginal relevance) reranking. The groups of such a query contain
// only those candidates, ranked as they would be without grouping. Prefetches without a limit of
// their own return as many candidates as the groups need, within a bound.
void RunGroups(DataGateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Callback<GroupsResult> reply);

}  // namespace vectron::gateway
