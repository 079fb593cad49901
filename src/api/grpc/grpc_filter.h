#pragma once

#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// These functions convert and validate a client's filter or condition. They return INVALID_ARGUMENT
// for a malformed message. They also pass on errors from CompileFilter and from
// gateway::ChargeDecodedBytes, which enforces the request's memory budget.
StatusOr<FilterRef> ToFilter(const ::vectron::v1::Filter& filter);
StatusOr<FilterRef> ToCondition(const ::vectron::v1::Condition& condition);

}  // namespace vectron::api
