#pragma once

#include "base/error.h"
#include "shard/residency.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// Which kind of index serves a dense field whose settings leave that open (ADR 96). Each replica
// decides for itself, and records the kind in its descriptor.

// Whether the index is to replace the one that serves its field.
bool IsRebuild(const IndexSet::Member& member);

IndexChoices IndexChoicesOf(const ShardState& state);
// The new indexes replace the old ones once the indexer has built them.
void ChooseIndexKind(ShardState& state, model::IndexSettings::Kind kind);
// Drops graphs that cannot be loaded at once. The IVF indexes in their place are behind.
Status AbandonGraphs(ShardState& state);

}  // namespace vectron::shard
