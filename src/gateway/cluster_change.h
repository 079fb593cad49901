#pragma once

#include "base/error.h"
#include "cluster/placement_api.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

// Validates the parts of `change` that do not depend on cluster state and converts it to canonical
// form. Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status NormalizeClusterChange(cluster::ClusterChange* change);

// Like Gateway::DropCollection, but succeeds even if a shard of the collection has lost its quorum.
// See cluster::ForceDropCollection for the risks.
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

// Creates an API key with a random secret. Only the secret's hash is stored. `now_ms` is the
// wall-clock time. The errors are those of ValidateApiKey and cluster::CreateApiKey. If the call
// fails with OUTCOME_UNKNOWN, the key may have been created although its secret was never returned.
void IssueApiKey(Gateway* gateway, ApiKeyRequest request, int64_t now_ms, Deadline deadline,
                 Callback<IssuedApiKey> done);

}  // namespace vectron::gateway
