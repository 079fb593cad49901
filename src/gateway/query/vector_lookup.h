#pragma once

#include <memory>
#include <string>
#include <vector>

#include "gateway/gateway.h"
#include "gateway/query/query_plan.h"

namespace vectron::gateway {

// What queries name besides vectors.
struct LookedUp {
  rpc::CollectionInfo info;  // of the collection that is searched
  // Of each query: the points of this collection whose vectors it names; they are no hits.
  std::vector<std::vector<PointId>> named;
  SessionToken token;
  ReportMemory memory;  // of the vectors that replaced ids
};

// Puts vectors in the place of the points that the queries name (see VectorInput), which may be in
// other collections. COLLECTION_NOT_FOUND, POINT_NOT_FOUND, INVALID_ARGUMENT if a point lacks the
// vector. `gateway` and `nodes` outlive the call.
void LookUpVectors(Gateway* gateway, std::string collection,
                   const std::vector<std::unique_ptr<QueryNode>>* nodes, size_t query_count,
                   RequestOptions options, Callback<LookedUp> done);

}  // namespace vectron::gateway
