#pragma once

#include <string>

#include "base/task.h"
#include "gateway/data_gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// Returns the most frequent values of a field, exactly. `query` must hold a FieldAggregation.
//
// A value that is rare in every shard may be frequent overall, so all values must be summed. The
// shards send them in pages of ascending values, which keeps the memory independent of their
// number. Fails with RESPONSE_TOO_LARGE if the result itself exceeds the limit. `gateway` must
// outlive the task.
Task<MergedAggregationResult> CountFacet(DataGateway* gateway, Limits limits,
                                         std::string collection, AggregationQuery query,
                                         RequestOptions options);

}  // namespace vectron::gateway
