#pragma once

#include <string_view>

#include "base/error.h"
#include "shard/state/read_view.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// Returns the page of the change feed (model/change_feed.h) that follows the valid positions of
// `read`, for `tenant` if that is not empty. A batch ends between two log entries, unless one that
// is not an atomic batch is far larger than `read.bytes_max`. Errors:
// - CURSOR_EXPIRED if the shard does not have all changes that follow a position.
// - Those of reading the store.
StatusOr<internal::FeedPage> ReadChangeLog(const ReadView& view, const internal::FeedRead& read,
                                           std::string_view tenant);

// Returns whether that page is empty and has caught up. This needs no store, so polling does not
// load an idle shard.
bool IsAtEndOfLog(const internal::ReshardingState& state, const internal::FeedRead& read);

}  // namespace vectron::shard
