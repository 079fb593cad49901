#pragma once

#include "api/qdrant_grpc/value.h"
#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "qdrant/qdrant_common.pb.h"

namespace vectron::api::qdrant_grpc {

// Convert and validate a filter. The result is empty if it has no conditions. Errors: those of
// gateway::DecodeFilter.
StatusOr<FilterRef> ToFilter(const pb::Filter& filter);
StatusOr<FilterRef> ToCondition(const pb::Condition& condition);

}  // namespace vectron::api::qdrant_grpc
