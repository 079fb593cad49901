#pragma once

#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// Converts and validates a client's filter. Returns INVALID_ARGUMENT for a malformed message. Also
// passes on errors from CompileFilter and from gateway::ChargeDecodedBytes, which enforces the
// request's memory budget.
StatusOr<FilterRef> ToFilter(const ::vectron::v1::Filter& filter);

}  // namespace vectron::api
