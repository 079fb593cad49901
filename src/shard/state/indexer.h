#pragma once

#include <span>
#include <string>

#include "base/error.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// The work on a shard's indexes that is not part of a write. Any threads may do it at once. It
// holds the apply mutex only for the last few points of an index, so callers must not hold that.

// Returns once the current view has those of the indexes with these keys that the shard has, and
// works on them meanwhile. If the current request is cancelled or times out, the progress is kept.
// Also fails if one of them has recently failed, and with MEMORY_FULL if one does not fit.
Status CatchUp(ShardState& state, std::span<const std::string> keys);

// Works for a short while on the indexes that serve the dense and multivector fields. Returns
// whether they are all current. Fails like CatchUp.
StatusOr<bool> LoadDenseIndexesStep(ShardState& state);

// Works for a short while on indexes that are behind, on their maintenance, and on replacing dense
// indexes whose settings have changed. Returns whether there is more to do at once.
bool DoIndexerWork(ShardState& state);

// Replaces the indexes of `view` that are damaged, and returns whether there are any.
bool ReplaceDamagedIndexes(ShardState& state, const ReadView& view);

// Writes the files that `rule` asks for, and then the manifest if it has changed.
Status SaveIndexes(ShardState& state, SaveRule rule);

}  // namespace vectron::shard
