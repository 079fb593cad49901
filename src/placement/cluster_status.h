#pragma once

#include "base/clock.h"
#include "cluster/placement_api.h"
#include "placement/cluster_view.h"
#include "placement/lag_meter.h"
#include "placement/liveness.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// Builds the cluster status shown to operators. `view` must be built from `liveness`, and `plan`
// from `view`. `plan` is used only to report why a Raft group cannot reach its desired state. Has
// no side effects.
cluster::ClusterStatus DescribeCluster(const ClusterView& view, const Plan& plan,
                                       const Liveness& liveness, const LagMeter& lags,
                                       TimePoint now);

}  // namespace vectron::placement
