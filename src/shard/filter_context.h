#pragma once

#include <cstdint>
#include <memory>

#include "model/payload/filter.h"
#include "model/payload/path.h"
#include "shard/fields/payload_indexes.h"
#include "shard/shard_state.h"

namespace vectron::shard {

// A compiled filter, with the payload indexes and read view to evaluate it against. The caller sets
// `filter`, `values_path` and `declares_indexes`, and PayloadIndexer fills in the rest.
struct FilterContext {
  std::shared_ptr<ShardState> state;  // Declared first so that it outlives the other members.
  Filter filter;
  std::shared_ptr<PayloadIndexes> payload_indexes;
  PayloadIndexes::ReadViewPtr view;
  // The value of ShardState::relocations_ended before `view` was taken. A search uses it to detect
  // that a compaction moved vectors to other slots in the meantime.
  uint64_t relocations_ended = 0;
  const PayloadPath* values_path = nullptr;  // Optional extra path whose values the read needs.
  // True if `filter` is not a query, but lists the fields that have a user-declared payload index.
  bool declares_indexes = false;
};

}  // namespace vectron::shard
