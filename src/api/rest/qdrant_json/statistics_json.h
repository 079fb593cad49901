#pragma once

#include <string>
#include <string_view>

#include "base/error.h"
#include "model/data_ops.h"
#include "model/tenant.h"

namespace vectron::api::rest {

// Parses the body of POST /collections/{name}/aggregate. The query has a StatisticsAggregation.
StatusOr<AggregationQuery> ParseStatistics(std::string_view body, Tenants* tenants);

// Returns the result of that route. Fails with LIMIT_EXCEEDED if a sum is too large for a double.
StatusOr<std::string> StatisticsToJson(const StatisticsAggregation& spec,
                                       const AggregationResult& result);

}  // namespace vectron::api::rest
