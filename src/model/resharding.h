// Resharding replaces adjacent shards of a collection, the *sources*, with new shards that cover
// the same hash range, the *targets*. A split has one source and a merge has one target, but the
// protocol is the same for any numbers. ADR 80 has the alternatives.
//
// 1. Begin. The placement driver adds the targets to the catalog (cluster::Resharding), on nodes
//    that have room. They are ordinary Raft groups, but they are *filling*: they serve no client.
//    Their logs start above those of the sources, so that point versions keep increasing.
//    (placement/resharding_planner.h)
//
// 2. Copy. Each source commits a *handover*, which names the targets. From that entry on, all its
//    replicas record which points and id sets change. The source's leader sends each target a
//    *feed*: the points, and then the changes. (shard/apply/change_feed.h, worker/resharder.h)
//
//    A target commits each batch of a feed together with a cursor, and only if the batch starts at
//    its current cursor. A batch has the sender's current state of its points, and never moves the
//    cursor past a change that the sender has not applied. So a new leader continues where the old
//    one stopped, and whatever a deposed leader sends is corrected by a later batch.
//
//    Until step 3, the placement driver can abort by deleting the targets.
//
// 3. Switch. Once the feeds have caught up and the targets have built their indexes, the placement
//    driver commits the decision to switch, which is final.
//
// 4. Seal. Each source commits a seal. It then answers every request with SealedError, and its
//    feeds send their last changes and the results of recent writes (shard/apply/write_outcome.h).
//    A target starts to serve when all its feeds have ended. Requests wait from the seal until
//    then.
//
//    This step does not need the placement driver. A source that has missed the decision seals when
//    a target tells it that another source has. A gateway that gets SealedError turns to the
//    targets in its cached map. (gateway/shard_call.h)
//
// 5. Publish. Once a majority of each target's replicas has flushed its feeds, the placement driver
//    replaces the sources with the targets, and deletes the sources.
//
// Invariant: at most one shard serves a hash at any time, because a target's last batch is read
// from a source that has applied its seal.
#pragma once

#include <cstdint>

#include "base/error.h"

namespace vectron {

// A feed has caught up if it has at most this many changes left to send. Requests wait while it
// sends them after the seal.
inline constexpr uint64_t kFeedLagMax = 1'000;

// The STALE_EPOCH error of a sealed source. A write that gets it was not applied by this attempt.
inline Status SealedError() {
  return MakeError(Reason::kStaleEpoch, "the shard has been split or merged",
                   {{"resharding", "sealed"}});
}
inline bool IsSealed(const Status& status) {
  return DetailsOf(status) == ErrorDetails{{"resharding", "sealed"}};
}

}  // namespace vectron
