#pragma once

#include <cstdint>
#include <memory>

#include "model/payload/filter.h"
#include "model/payload/path.h"
#include "shard/fields/payload_index_cache.h"
#include "shard/fields/payload_indexes.h"
#include "shard/shard_state.h"

namespace vectron::shard {

// A compiled filter, with the payload indexes and read view to evaluate it against. The caller sets
// `filter`, `tenant`, `order_or_facet_path` and `declares_indexes`, and PayloadIndexer fills in the
// rest.
struct FilterContext {
  std::shared_ptr<ShardState> state;  // Declared first so that it outlives the other members.
  Filter filter;
  std::string_view tenant;  // Empty for the whole shard.
  PayloadIndexCache::EntryPtr entry;
  const PayloadIndexes* payload_indexes = nullptr;  // Those of `entry`.
  PayloadIndexes::ReadViewPtr view;
  // Compaction relocates vectors to other slots of the vector index, in batches. This is the number
  // of batches that had ended before `view` was taken. A search uses it to detect later batches.
  uint64_t relocations_ended = 0;
  // A payload field that must be indexed in addition to the fields in `filter`, because the request
  // reads its values. May be null.
  const PayloadPath* order_or_facet_path = nullptr;
  // If true, `filter` is not evaluated. It only lists the payload fields for which the user has
  // created an index, so that those indexes get built.
  bool declares_indexes = false;
};

}  // namespace vectron::shard
