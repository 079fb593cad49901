#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/task.h"
#include "gateway/data_gateway.h"
#include "gateway/query/query_plan.h"

namespace vectron::gateway {

// The result of LookUpVectors.
struct VectorLookupResult {
  cluster::CollectionInfo info;  // The collection being searched.
  // For each query, the sorted ids of the points that it references in the searched collection.
  // These points are excluded from the query's results.
  std::vector<std::vector<PointId>> referenced_ids;
  SessionToken token;
  ResultMemory memory;  // Charges the looked-up vectors to the request's memory budget.
};

// Replaces the point ids in the queries (see VectorInput) with those points' vectors, which may
// come from other collections. `nodes` are the nodes of the query plan, and are modified in place.
// Errors: COLLECTION_NOT_FOUND; POINT_NOT_FOUND; INVALID_ARGUMENT if a point has no value for the
// vector field. `gateway` and `nodes` must stay valid until the task ends.
Task<VectorLookupResult> LookUpVectors(DataGateway* gateway, std::string collection,
                                       const std::vector<std::unique_ptr<QueryNode>>* nodes,
                                       size_t query_count, RequestOptions options);

}  // namespace vectron::gateway
