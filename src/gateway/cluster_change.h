#pragma once

#include "common/error.h"
#include "gateway/gateway.h"
#include "rpc/placement_api.h"

namespace vectron::gateway {

// Checks what can be checked without knowing the cluster, and brings it into the one form in which
// it is kept. INVALID_ARGUMENT and LIMIT_EXCEEDED, naming what is wrong.
Status NormalizeClusterChange(rpc::ClusterChange* change);

// Sends an rpc::ForceDropCollection and answers as Gateway::DropCollection does.
void ForceDropCollection(Gateway* gateway, std::string name, Deadline deadline,
                         Callback<bool> done);

}  // namespace vectron::gateway
