#pragma once

#include "common/error.h"
#include "gateway/gateway.h"
#include "rpc/placement_api.h"
#include "vectron/v1/vectron.pb.h"

// What grpc_convert.h is for data, for the cluster.

namespace vectron::gateway {

void FillClusterStatus(const rpc::ClusterStatus& status, ::vectron::v1::ClusterStatusResponse* out);

void FillVerifyReport(const VerifyReport& report, ::vectron::v1::VerifyShardResponse* out);
void FillCompactReport(const CompactReport& report, ::vectron::v1::CompactShardResponse* out);

// INVALID_ARGUMENT if the request has no change that is known here.
StatusOr<rpc::ClusterChange> ToClusterChange(const ::vectron::v1::ChangeClusterRequest& request);

}  // namespace vectron::gateway
