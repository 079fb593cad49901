#pragma once

#include <map>
#include <string>

#include "placement/catalog.h"
#include "placement/liveness.h"

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// Before a collection's metadata changes, its fence is raised, so that its shards reject requests
// from gateways that have cached the old metadata. These pure functions determine which fences a
// change needs, and whether the shards enforce them. The protocol is described in docs/adr/0048 and
// implemented by CommitFencedChange.

namespace vectron::placement {

// What to do when a shard does not commit its fence in time: fail the change (kAbort) or commit it
// anyway (kForce).
enum class FenceMode { kAbort, kForce };

// Returns the collections whose cached metadata becomes stale when the catalog changes from
// `before` to `after`. Each has a scope, which says what becomes stale: its aliases, its settings
// or everything. Creating a collection or an alias needs no fence, because gateways always ask the
// placement driver before reporting that a name does not exist.
FenceScopes RequiredFences(const Catalog& before, const Catalog& after);

// Checks that the fences in `scopes` have been raised, and returns their versions. Fails with
// STALE_EPOCH unless `catalog` records, for each collection, a pending change whose scope includes
// the one in `scopes`.
StatusOr<FenceVersions> CheckFencesRaised(const FenceScopes& scopes, const Catalog& catalog);

// Whether heartbeats show that the shard rejects requests whose map version is below its fence.
bool EnforcesFence(const cluster::ShardInfo& shard, const Liveness& liveness);

}  // namespace vectron::placement
