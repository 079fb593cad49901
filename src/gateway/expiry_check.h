#pragma once

#include "base/callback.h"
#include "cluster/placement_api.h"
#include "gateway/core.h"

namespace vectron::gateway {

// Fails with INVALID_ARGUMENT if `change` is not forced, and its expiry rule would delete most of
// the collection at once. It then has the shards scan their points, unless the rule is unchanged or
// keeps every point at least as long as before. Succeeds with `true`.
void CheckExpiryChange(Core* core, const cluster::ChangeSettings& change, Deadline deadline,
                       Callback<bool> done);

}  // namespace vectron::gateway
