#pragma once

#include <absl/functional/function_ref.h>

#include "model/data_ops.h"
#include "shard/index/dense_index.h"
#include "shard/shard_state.h"

namespace vectron::shard {

// These visit the view's graphs: all, or only those that searches use.
void ForEachDenseIndex(const ReadView& view, absl::FunctionRef<void(DenseIndex&)> visit);
void ForEachServingDenseIndex(const ReadView& view, absl::FunctionRef<void(DenseIndex&)> visit);

// Returns the memory that the indexes take, or will once the serving ones are complete.
uint64_t IndexBytesOf(const ShardState& state);
// Returns all but the rates and `ivf_fields`.
ShardStats StatsOf(const ShardState& state);
// See ShardUsage::is_warm.
bool HasAllDeclaredIndexes(const ShardState& state);
// Whether an index is behind, waits to replace another, or has been dropped since the last view.
bool HasWorkForIndexer(const ShardState& state);

}  // namespace vectron::shard
