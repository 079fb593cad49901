#include "gateway/tenancy.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "model/settings.h"

namespace vectron::gateway {

Status NormalizeTenants(Tenants* tenants) {
  if (tenants->size() > kTenantsPerRequestMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("a request can name at most {} tenants", kTenantsPerRequestMax));
  }
  for (const std::string& tenant : *tenants) VECTRON_RETURN_IF_ERROR(ValidateTenant(tenant));
  std::sort(tenants->begin(), tenants->end());
  tenants->erase(std::unique(tenants->begin(), tenants->end()), tenants->end());
  return OkStatus();
}

ShardPointers ShardsOfTenants(const cluster::CollectionInfo& collection, const Tenants& tenants) {
  const std::vector<cluster::ShardInfo>& all = collection.shards;
  ShardPointers shards;
  const auto add = [&](const HashRange& range) {
    auto shard = std::partition_point(all.begin(), all.end(), [&](const cluster::ShardInfo& other) {
      return other.range.last < range.first;
    });
    for (; shard != all.end() && shard->range.Overlaps(range); ++shard) shards.push_back(&*shard);
  };
  if (tenants.empty()) add(HashRange());
  for (const std::string& tenant : tenants) add(TenantRange(tenant));
  std::sort(shards.begin(), shards.end());
  shards.erase(std::unique(shards.begin(), shards.end()), shards.end());
  return shards;
}

model::TenantLimits EffectiveLimits(const cluster::CollectionInfo& collection,
                                    const std::string& tenant,
                                    const model::TenantLimits* of_credential) {
  model::TenantLimits limits = LimitsOfTenant(collection.attributes.policies, tenant);
  if (of_credential != nullptr) limits.MergeFrom(*of_credential);
  return limits;
}

std::vector<TenantUsage> QuotasOfShard(const cluster::CollectionInfo& collection,
                                       const HashRange& range, const RequestOptions& options) {
  std::vector<TenantUsage> quotas;
  for (const std::string& tenant : options.tenants) {
    const double share = TenantShareOf(tenant, range);
    if (share == 0) continue;
    const auto part_of = [share](uint64_t limit) {
      return share == 1 ? limit
                        : static_cast<uint64_t>(std::ceil(static_cast<double>(limit) * share));
    };
    const model::TenantLimits limits = EffectiveLimits(collection, tenant, options.tenant_limits);
    if (limits.max_points() == 0 && limits.max_bytes() == 0) continue;
    quotas.push_back({tenant, part_of(limits.max_points()), part_of(limits.max_bytes())});
  }
  return quotas;
}

Status ValidateCursor(const CollectionConfig& config, const PointId& id) {
  if (id.has_tenant() == config.is_multitenant) return OkStatus();
  if (id.has_tenant()) return NotMultitenantError(config.name);
  return InvalidArgument(
      "the request is for several tenants, so a plain id does not say where the page starts; pass "
      "on the 'next_page_offset' of the previous page, or the 'shard_key' of its last hit");
}

}  // namespace vectron::gateway
