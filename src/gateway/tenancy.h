#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/fair_executor.h"
#include "cluster/placement_api.h"
#include "gateway/data_gateway.h"
#include "model/tenant.h"

// What the gateway's operations need to know about a request's tenants (RequestOptions::tenants).

namespace vectron::gateway {

using ShardPointers = std::vector<const cluster::ShardInfo*>;

// Validates a client's list of tenants, sorts it and removes duplicates. Errors: INVALID_ARGUMENT,
// LIMIT_EXCEEDED.
Status NormalizeTenants(Tenants* tenants);

// Returns the request's tenant if it has exactly one, and otherwise the empty name.
inline std::string_view SoleTenantOf(const RequestOptions& options) {
  return options.tenants.size() == 1 ? options.tenants.front() : std::string_view();
}

inline SchedulingKey SchedulingKeyOfRequest(std::string_view collection,
                                            const RequestOptions& options) {
  return SchedulingKeyOf(collection, SoleTenantOf(options));
}

// Returns the shards that can hold points of `tenants`, in order. No tenants means all shards.
ShardPointers ShardsOfTenants(const cluster::CollectionInfo& collection, const Tenants& tenants);

// Returns the limits of `tenant`. Those of the credential, which may be null, take precedence.
model::TenantLimits EffectiveLimits(const cluster::CollectionInfo& collection,
                                    const std::string& tenant,
                                    const model::TenantLimits* of_credential);

// Returns the part of each tenant's quota that falls to a shard with this range.
std::vector<TenantUsage> QuotasOfShard(const cluster::CollectionInfo& collection,
                                       const HashRange& range, const RequestOptions& options);

// Checks that the id at which a page starts is qualified exactly if the collection is multi-tenant.
Status ValidateCursor(const CollectionConfig& config, const PointId& id);

}  // namespace vectron::gateway
