#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"

// In a multi-tenant collection, each point and each id set belongs to a tenant, whose name is part
// of its key (ADR 81). A tenant exists only through its data. The empty name means "no tenant".

namespace vectron {

inline constexpr size_t kTenantBytesMax = 256;
inline constexpr size_t kTenantsPerRequestMax = 1024;

using Tenants = std::vector<std::string>;

// Returns INVALID_ARGUMENT unless the name is 1 to kTenantBytesMax bytes of UTF-8 without control
// characters.
Status ValidateTenant(std::string_view tenant);

// Returns the hashes that the tenant's points can have: a block of 2^32, which is almost always
// inside one shard. For the empty name, returns all hashes.
HashRange TenantRange(std::string_view tenant);
// Returns the block that contains `hash`.
constexpr HashRange TenantRangeAt(uint64_t hash) {
  return {hash & ~uint64_t{UINT32_MAX}, hash | UINT32_MAX};
}

// Returns the part of the tenant's points that a shard with this range holds, in [0, 1].
double TenantShareOf(std::string_view tenant, const HashRange& shard_range);

// Shards store an id set under a qualified name, which starts with its tenant.
std::string QualifyName(std::string_view tenant, std::string_view name);
std::string_view TenantOfName(std::string_view qualified_name);
std::string_view UnqualifiedName(std::string_view qualified_name);

// How much a tenant stores, or may store. The size covers its ids, payloads, vectors (as 32-bit
// values) and id sets, without replication, compression or indexes.
struct TenantUsage {
  std::string tenant;
  uint64_t point_count = 0;
  uint64_t size_bytes = 0;

  bool operator==(const TenantUsage&) const = default;
};

// The errors for a request that names no tenant but must, and for one that names a tenant of a
// collection that has none.
Status TenantRequiredError(std::string_view collection);
Status NotMultitenantError(std::string_view collection);

}  // namespace vectron
