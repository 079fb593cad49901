#pragma once

#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/placement_api.h"
#include "placement/cluster_view.h"
#include "placement/lag_meter.h"
#include "placement/liveness.h"
#include "placement/scheduler.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::placement {

// Builds the cluster status shown to operators. `view` must be built from `liveness`, and `plan`
// from `view`. `plan` is used only to report why a Raft group cannot reach its desired state. Has
// no side effects.
cluster::ClusterStatus DescribeCluster(const ClusterView& view, const Plan& plan,
                                       const Liveness& liveness, const LagMeter& lags,
                                       TimePoint now);

// Adds advice about what keeps points from expiring. `clock_problems` is from Timekeeper::Describe,
// and is left out if no collection has an expiry rule.
void AddExpiryAdvice(const ClusterView& view, const std::vector<std::string>& clock_problems,
                     cluster::ClusterStatus* status);

// These fill in the parts of a status that do not depend on who observes the cluster.
v1::WorkerStatus* AddNodeStatus(const cluster::NodeInfo& info,
                                const std::vector<cluster::ReplicaReport>& reports,
                                cluster::ClusterStatus* status);
void FillShardStatus(const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard,
                     v1::GroupStatus* out);
v1::GroupStatus::Replica* FillReplicaStatus(const cluster::ShardReplica& info,
                                            v1::GroupStatus::Replica* out);

}  // namespace vectron::placement
