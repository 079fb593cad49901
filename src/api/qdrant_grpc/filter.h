#pragma once

#include "api/qdrant_grpc/value.h"
#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "qdrant/qdrant_common.pb.h"

namespace vectron::api::qdrant_grpc {

// Both functions convert a Qdrant message to Vectron's filter type and validate the result. A
// filter without conditions becomes an empty FilterRef. A single condition becomes a filter that
// contains only that condition. Errors: those of gateway::DecodeFilter.
StatusOr<FilterRef> ToFilter(const pb::Filter& filter);
StatusOr<FilterRef> ToCondition(const pb::Condition& condition);

}  // namespace vectron::api::qdrant_grpc
