#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "model/payload/index.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// For each payload path, the number of points that match NonEmptyFieldFilter. Collection info shows
// these counts, so the summary of an unloaded shard keeps them.
using FieldCounts = std::map<std::string, uint64_t>;

// Adds to `counts` the fields of `schema` that it lacks, as of the current view. Builds no index.
// Leaves out a field whose count fails, or would need the payloads of a large shard to be read.
void AddFieldCounts(ShardState& state, const PayloadSchema& schema, FieldCounts* counts);

}  // namespace vectron::shard
