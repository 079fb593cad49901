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

// A request to create a named API key. See ApiKey for the fields.
struct ApiKeyRequest {
  std::string name;
  Permissions permissions = {};
  uint32_t expires_in_seconds = 0;  // 0 means never.
  uint32_t requests_per_minute_max = 0;
};

struct IssuedApiKey {
  ApiKey key;
  std::string secret;  // Not stored anywhere, so the response is the only chance to read it.
};

// Generates a secret and stores its hash. `now_ms` is the wall-clock time. The errors are those of
// ValidateApiKey and cluster::CreateApiKey. After OUTCOME_UNKNOWN, a key with that name may exist
// although its secret was never returned.
void IssueApiKey(Gateway* gateway, ApiKeyRequest request, int64_t now_ms, Deadline deadline,
                 Callback<IssuedApiKey> done);

}  // namespace vectron::gateway
