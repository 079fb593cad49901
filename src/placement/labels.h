#pragma once

#include "base/error.h"
#include "cluster/placement_api.h"

namespace vectron::placement {

// Checks that a node's labels are within the count and size limits, are valid UTF-8, and have
// unique, non-empty keys. Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status ValidateLabels(const cluster::Labels& labels);

}  // namespace vectron::placement
