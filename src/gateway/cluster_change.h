#pragma once

#include "base/error.h"
#include "cluster/placement_api.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

// Validates the parts of `change` that do not depend on cluster state and converts it to canonical
// form. Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status NormalizeClusterChange(cluster::ClusterChange* change);

// Sends a cluster::ForceDropCollection. The result has the same meaning as for
// Gateway::DropCollection.
void ForceDropCollection(Gateway* gateway, std::string name, Deadline deadline,
                         Callback<bool> done);

}  // namespace vectron::gateway
