// The change feed lets clients and standbys follow a collection. It sends the changes that a shard
// also records for a resharding (model/resharding.h), and keeps them for longer. ADR 111 has the
// alternatives.
//
// The *change log*. A shard starts to keep its changes when it is first read. A change names a
// point, and a reader gets the point's current state. If the point has been written again, the
// change is skipped, because a later one will send it. So a reader never sees an effect of an entry
// that it has not reached. Skipping would tear an atomic batch, so those changes hold *images*:
// their points as the batch left them. (shard/apply/change_feed.h)
//
// Retention. The log has an older and a newer *generation*. When the newer one is full or a week
// old, it replaces the older one. If nobody has read the log in that time, it is deleted, and the
// shard stops recording. The shards know nothing else about their readers.
//
// An image outlives its point. A compaction that must erase deleted data removes such images, and
// the readers that have not passed them copy again.
//
// Positions. A reader has a *position* for each range of hashes, and a client's *cursor* is the
// list of these. A position has the number of the next change in one shard's log. It also has the
// log index up to which the reader has all changes. (shard/maintenance/change_log_reader.h)
//
// Splits and merges. A target inherits the changes of its sources, under their original log
// indexes, and its own entries have higher ones. The changes to any one hash are thus in the order
// of their indexes, and a position from an *ancestor's* log continues by its index.
//
// A split can divide an atomic batch between its targets. A reader that has not passed such a batch
// gets all the inherited changes of those targets in one page, if they fit.
#pragma once

#include <cstddef>
#include <string_view>

#include "base/error.h"
#include "model/collection.h"
#include "vectron/internal/shard.pb.h"

namespace vectron {

// Sorted by their ranges, which do not overlap.
using FeedPositions = google::protobuf::RepeatedPtrField<internal::FeedPosition>;

// Returns INVALID_ARGUMENT unless untrusted `positions` have that order and a bounded size.
Status ValidatePositions(const FeedPositions& positions);

// Returns the parts of `positions` that lie in `range`.
FeedPositions PositionsWithin(const FeedPositions& positions, const HashRange& range);
// Replaces the parts that lie in `range` by those of `with`, and joins equal neighbors.
void ReplacePositions(const HashRange& range, const FeedPositions& with, FeedPositions* positions);
// Returns whether every hash has the same position in both.
bool AreSamePositions(const FeedPositions& a, const FeedPositions& b);
// Returns whether every hash of `range` has a position.
bool Covers(const FeedPositions& positions, const HashRange& range);
// Moves `positions` past the batches of `page`.
void Advance(const internal::FeedPage& page, FeedPositions* positions);

Status CursorExpiredError(std::string_view cause);
// The CURSOR_EXPIRED of a reader that has changes which the shard no longer has.
Status LostWritesError();
bool IsLostWritesError(const Status& error);

}  // namespace vectron
