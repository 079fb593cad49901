#pragma once

#include "base/error.h"
#include "shard/residency.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// These functions choose the kind of index for the vector fields whose settings leave it open, and
// obtain the memory for it (ADR 96). Each replica decides for itself, and records the kind that
// serves a field in its descriptor. They are thread-safe, and callers must not hold the apply
// mutex.

// Returns whether the index is being built to replace the one that serves its field.
bool IsRebuild(const IndexSet::Member& member);

// Reserves the memory that an index which is behind still needs to become current. The caller must
// have claimed the index. Every index passes through here before it is loaded or built, whether at
// a start, after unloading, from a snapshot or a backup, or after damage. A small one reserves
// nothing. A graph that would take its node above the soft limit is loaded with narrower codes.
//
// If a serving index does not fit, even after idle shards have been unloaded, this tries in order:
// - building it from the store, if its saved files have many points that were deleted since
// - waiting up to ShardState::memory_wait for other shards to become idle
// - narrower codes, which keeps the links of a graph
// - the declared settings, if they have been changed to need less than those of the index
// - the smallest kind of index that the field allows.
// Returns false if it has put another index in the place of this one, and MEMORY_FULL if the caller
// should try again later.
StatusOr<bool> ReserveOrReplace(ShardState& state, const IndexSet::Member& member);

// Returns what changing the kinds would save or cost. Leaves IndexSizes::memory_bytes at 0.
IndexSizes IndexSizesOf(const ShardState& state);
// Declares the indexes of that size, which the indexer then builds, or changes their codes.
Status SetIndexSize(ShardState& state, IndexSize size);

// While an index is being replaced for lack of memory, it must not grow faster than its replacement
// is built. Returns UNAVAILABLE, which callers retry, if writes that add vectors should wait for
// that.
Status CheckIndexesMayGrow(const ShardState& state);

}  // namespace vectron::shard
