#pragma once

#include <map>
#include <string>

#include "placement/catalog.h"
#include "placement/liveness.h"

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// These pure functions determine which fences a metadata change needs, and whether the shards
// enforce them. The protocol is described in docs/adr/0048 and run by FencedChange.

namespace vectron::placement {

// What to do when a shard does not commit its fence in time: fail the change (kAbort) or commit it
// anyway (kForce).
enum class FenceMode { kAbort, kForce };

// The collections whose cached metadata becomes stale when the catalog changes from `before` to
// `after`. New names need no fence, because gateways always ask the placement driver before
// reporting that a name does not exist.
FenceScopes RequiredFences(const Catalog& before, const Catalog& after);

// The fence versions of the collections in `scopes`. Fails with STALE_EPOCH unless each of them is
// marked as changing with at least that scope.
StatusOr<FenceVersions> RaisedFences(const FenceScopes& scopes, const Catalog& catalog);

// Whether heartbeats show that the shard rejects requests whose map version is below its fence.
bool EnforcesFence(const cluster::ShardInfo& shard, const Liveness& liveness);

}  // namespace vectron::placement
