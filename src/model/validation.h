#pragma once

#include "model/collection.h"
#include "model/data_ops.h"
#include "model/limits.h"

namespace vectron {

// Request validation. The gateway validates a request before forwarding it to a worker. The worker
// validates it again before proposing it to Raft or running the search. Errors are INVALID_ARGUMENT
// or LIMIT_EXCEEDED. They name the field or limit, and identify the point by its position in the
// request and its id: "point 17 (id 42): ...". Validation counts against the current request's
// limit on CPU work (base/budget.h).

Status ValidateWrite(const CollectionConfig& config, const WriteOp& op, const Limits& limits);
Status ValidateSearch(const CollectionConfig& config, const SearchQuery& query);
Status ValidateSelect(const CollectionConfig& config, const Select& select);
Status ValidateScroll(const ScrollQuery& query);
Status ValidateAggregation(const CollectionConfig& config, const AggregationQuery& query);
Status ValidateIds(const std::vector<PointId>& ids);

// Returns a POINT_NOT_FOUND error. The id is attached as a detail, so that front ends can format
// their own message.
Status PointNotFound(const PointId& id);

// Returns the vector field with this name, or INVALID_ARGUMENT listing the valid names.
StatusOr<const VectorConfig*> FindVectorConfig(const CollectionConfig& config,
                                               std::string_view name);

}  // namespace vectron
