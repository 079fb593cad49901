#pragma once

#include "base/error.h"
#include "gateway/cluster_change.h"
#include "gateway/gateway.h"
#include "model/api_key.h"
#include "vectron/v1/vectron.pb.h"

// Conversions between the cluster administration messages of vectron.v1 and internal types.

namespace vectron::api {

void FillVerifyReport(const gateway::VerifyReport& report, ::vectron::v1::VerifyShardResponse* out);
void FillCompactReport(const gateway::CompactReport& report,
                       ::vectron::v1::CompactShardResponse* out);

// Returns INVALID_ARGUMENT if an access level is unknown.
StatusOr<gateway::ApiKeyRequest> ToApiKeyRequest(const ::vectron::v1::CreateApiKeyRequest& request);
// Does not copy the hash of the key's secret to `out`.
void FillApiKey(const ApiKey& key, ::vectron::v1::ApiKeyInfo* out);

}  // namespace vectron::api
