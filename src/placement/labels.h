#pragma once

#include "common/error.h"
#include "rpc/placement_api.h"

namespace vectron::placement {

// What a node's labels must be: few, short, UTF-8, each key there once and not empty.
// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status ValidateLabels(const rpc::Labels& labels);

}  // namespace vectron::placement
