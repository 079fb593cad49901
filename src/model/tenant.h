#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"

// In a multi-tenant collection, each point and each id set belongs to a tenant, whose name is part
// of its key (ADR 81). A tenant exists while it has data, or once its shard key has been created.
// The empty name means "no tenant".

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

// What Qdrant's requests to create and delete a shard key have done to a tenant. Part of the
// storage format.
enum class KeyState : uint8_t {
  kImplicit = 0,  // Neither.
  kNumber = 1,    // It was created with an integer.
  kString = 2,    // It was created with a string, which may consist of digits.
  kDeleted = 3,   // It accepts no data until it is created again.
};

// A shard stores a state other than kImplicit as a *key marker*: an empty id set with a name that
// clients cannot use. Reshardings, backups and salvage thus carry it like the tenant's other data.
// Returns the marker's qualified name.
std::string KeyMarkerOf(std::string_view tenant, KeyState state);
// Returns kImplicit if the id set is not a marker.
KeyState KeyStateOfMarker(std::string_view qualified_name);

// How much a tenant stores, or may store. The size covers its ids, payloads, vectors (in their
// datatypes) and id sets, without replication, compression or indexes.
struct TenantUsage {
  std::string tenant;
  uint64_t point_count = 0;
  uint64_t size_bytes = 0;
  KeyState key = KeyState::kImplicit;

  bool operator==(const TenantUsage&) const = default;
};

// Returns the error of a write that a shard has rejected only because of `tenants`, which must not
// be empty. The detail "tenant" has the first, and "other_tenants" as many more as fit into a gRPC
// trailer, one per line.
Status TenantRejection(const Status& cause, const Tenants& tenants);
// Returns the tenants in those details.
Tenants RejectedTenantsOf(const Status& status);

// The errors for a request that names no tenant but must, and for one that names a tenant of a
// collection that has none.
Status TenantRequiredError(std::string_view collection);
Status NotMultitenantError(std::string_view collection);

}  // namespace vectron
