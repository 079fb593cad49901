#pragma once

#include "base/error.h"
#include "shard/shard.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// Reads the batch that follows `from` in the feed to the target whose hashes are `range`. Leaves
// `to` unset if there is nothing to send yet. Reads up to a few megabytes. Errors:
// - STALE_EPOCH if the store does not have the changes that `from` refers to.
// - INVALID_ARGUMENT if the targets would lose the vectors of an orphaned field.
// - Those of reading the store.
Status ReadFeedBatch(const Shard& shard, const HashRange& range, internal::FeedBatch* batch);

}  // namespace vectron::shard
