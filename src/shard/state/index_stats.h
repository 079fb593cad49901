#pragma once

#include "model/data_ops.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// Returns the memory that the indexes take, or will once the serving ones are complete.
uint64_t IndexBytesOf(const ShardState& state);
// Returns all but the rates and what depends on the names of the fields.
ShardStats StatsOf(const ShardState& state);
// See ShardUsage::is_warm.
bool HasAllDeclaredIndexes(const ShardState& state);
// Whether an index is behind, waits to replace another, or has been dropped since the last view.
bool HasWorkForIndexer(const ShardState& state);

}  // namespace vectron::shard
