#pragma once

#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// Convert and validate a client's filter or condition. Besides INVALID_ARGUMENT for malformed
// messages, they return the errors of CompileFilter and of gateway::ChargeDecoded (the request's
// memory budget).
StatusOr<FilterRef> ToFilter(const ::vectron::v1::Filter& filter);
StatusOr<FilterRef> ToCondition(const ::vectron::v1::Condition& condition);

}  // namespace vectron::api
