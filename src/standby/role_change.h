#pragma once

#include "standby/context.h"
#include "standby/remote_cluster.h"

namespace vectron::standby {

// Commits an operator's change of the cluster's role (model/standby.h), and makes this node the
// owner. The pointees must outlive the task, which runs on the executor. Errors:
// - INVALID_ARGUMENT if the change is impossible, or would lose data. The message says what to do.
// - Those of reaching the other cluster.
Task<> ChangeRole(const Context* context, net::EventLoop* loop, peer::ChangeRoleRequest request);

}  // namespace vectron::standby
