#pragma once

#include <algorithm>
#include <cstdint>

#include "base/error.h"

// Gateways look up collections in a cached copy of the cluster map (the cluster's versioned
// metadata). A fence is the minimum map version that a shard accepts, like a fencing token. It
// keeps requests from acting on outdated collection metadata (docs/adr/0048-metadata-fences.md).

namespace vectron {

// Sent with a request to record how the gateway resolved the collection name in the request.
struct CatalogLookup {
  // Version of the cached cluster map in which the name was looked up. 0 means that the gateway
  // confirmed during this request that the collection's metadata is current, so no fence applies.
  uint64_t version = 0;
  bool via_alias = false;
};

// The minimum CatalogLookup versions that a shard accepts, for requests that address the collection
// by name and by alias. Neither ever decreases.
// Invariant: min_version_by_name <= min_version_by_alias.
struct Fence {
  uint64_t min_version_by_name = 0;
  uint64_t min_version_by_alias = 0;

  // The map version that last raised the fence; 0 if none did.
  uint64_t version() const { return min_version_by_alias; }

  bool Admits(const CatalogLookup& catalog_lookup) const {
    return catalog_lookup.version == 0 ||
           catalog_lookup.version >=
               (catalog_lookup.via_alias ? min_version_by_alias : min_version_by_name);
  }
  void RaiseTo(const Fence& other) {
    min_version_by_name = std::max(min_version_by_name, other.min_version_by_name);
    min_version_by_alias = std::max(min_version_by_alias, other.min_version_by_alias);
  }

  bool operator==(const Fence&) const = default;
};

// What a metadata change invalidates. The values are persisted.
enum class FenceScope : uint8_t {
  kNone = 0,
  kAliases = 1,   // An alias no longer points to the collection.
  kAll = 2,       // The collection is dropped.
  kSettings = 3,  // The collection's settings or payload indexes change.
  kAliasesAndSettings = 4,
};

inline bool ScopeIncludes(FenceScope outer, FenceScope inner) {
  return inner == FenceScope::kNone || inner == outer || outer == FenceScope::kAll ||
         (outer == FenceScope::kAliasesAndSettings && inner != FenceScope::kAll);
}
inline FenceScope ScopeUnion(FenceScope a, FenceScope b) {
  if (ScopeIncludes(a, b)) return a;
  return ScopeIncludes(b, a) ? b : FenceScope::kAliasesAndSettings;
}

// Returns the STALE_EPOCH error with which a shard rejects a request whose CatalogLookup is below
// the fence. For a write, this guarantees that no attempt with that CatalogLookup has been or
// will be applied.
inline Status FencedError() {
  return MakeError(Reason::kStaleEpoch, "the request was resolved with outdated metadata",
                   {{"fence", "rejected"}});
}
inline bool IsFenced(const Status& status) {
  return DetailsOf(status) == ErrorDetails{{"fence", "rejected"}};
}

// Returns the UNAVAILABLE error with which the placement driver abandons a metadata change because
// a shard did not commit the new fence.
inline Status FenceNotCommittedError(std::string_view message) {
  return MakeError(Reason::kUnavailable, message, {{"fence", "failed"}});
}
inline bool IsFenceNotCommitted(const Status& status) {
  return DetailsOf(status) == ErrorDetails{{"fence", "failed"}};
}

}  // namespace vectron
