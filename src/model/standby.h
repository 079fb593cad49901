// A *standby* is a cluster that mirrors collections of another one, its *primary*, by reading their
// change feeds (model/change_feed.h). The primary knows nothing about it. ADR 111 has the
// alternatives.
//
// A *mirror* is a collection of the standby whose Origin is followed. It takes no writes of
// clients, and only the command ChangeStandby can change its settings. Each of its shards commits a
// batch of the feed together with its positions, and only if the batch starts at them. So a change
// is applied exactly once, whichever node sends it. The first copy, and a new one after a cursor
// has expired, fill a staging collection, which takes the mirror's place once it has caught up.
//
// A batch is read and applied only while both shards have the fences (model/fence.h) of the
// settings that the sender knows. A change of role raises the fences too. So a batch never meets
// other vector fields than it was made for, and none is applied after a promotion.
//
// A shard applies a batch of the feed at once, so an atomic batch stays whole if it falls on one
// shard of the standby. A mirror starts with the primary's hash ranges, and does not split by
// itself where that could divide a batch (MaySplitMirrorAt). If a batch spans its shards all the
// same, the standby does not apply it, and makes a new copy.
//
// A *planned switch* from the primary A to the standby B passes through these stages. Each cluster
// takes its step when it sees the other's, so no third party has to stay alive.
//
//   A          B
//   PRIMARY    FOLLOWING
//   DEMOTED    FOLLOWING  The operator has started the switch. A's collections become mirrors.
//   DEMOTED    DRAINED    B has read each shard to its end, under the fence that made it read-only.
//   FOLLOWING  DRAINED    A's shards have positions at the ends of B's logs. The switch is final.
//   FOLLOWING  PRIMARY
//
// While A is DEMOTED, it can cancel the switch. An *emergency promotion* makes a cluster PRIMARY
// from any stage.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "base/error.h"
#include "model/tenant.h"
#include "vectron/model/settings.pb.h"

namespace vectron {

inline bool IsMirror(const model::Policies& policies) { return policies.origin().is_followed(); }

// Returns whether a mirror may get a shard that starts at `hash`. Clients can rely on atomic
// batches within a tenant, or else within a collection, for as long as the primary has that in one
// shard.
inline bool MaySplitMirrorAt(const model::Origin& origin, bool is_multitenant, uint64_t hash) {
  const HashRange unit = is_multitenant ? TenantRangeAt(hash) : HashRange();
  return hash == unit.first ||
         std::any_of(origin.shard_starts().begin(), origin.shard_starts().end(),
                     [&](uint64_t start) { return start != unit.first && unit.Contains(start); });
}

inline Status ReadOnlyError(std::string_view collection) {
  return MakeError(Reason::kReadOnly,
                   fmt::format("collection '{}' is read-only, because this cluster is a standby; "
                               "send the request to the primary",
                               collection));
}

}  // namespace vectron
