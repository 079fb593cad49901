#pragma once

#include "common/error.h"
#include "gateway/gateway.h"
#include "rpc/placement_api.h"
#include "vectron/v1/vectron.pb.h"

// Conversions between the cluster administration messages of vectron.v1 and internal types.

namespace vectron::gateway {

void FillClusterStatus(const rpc::ClusterStatus& status, ::vectron::v1::ClusterStatusResponse* out);

void FillVerifyReport(const VerifyReport& report, ::vectron::v1::VerifyShardResponse* out);
void FillCompactReport(const CompactReport& report, ::vectron::v1::CompactShardResponse* out);

// Returns INVALID_ARGUMENT if the request has no change that this version supports.
StatusOr<rpc::ClusterChange> ToClusterChange(const ::vectron::v1::ChangeClusterRequest& request);

}  // namespace vectron::gateway
