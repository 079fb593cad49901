#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.h"

// How a request that calls a shard several times sees one state of it (ADR 94). That state is a
// *read view*, and its name is the log index that it reflects.
//
// 1. Each call asks for a lease. The replica then *pins* the view that it has read: it keeps the
//    view until the lease ends (shard/state/pinned_views.h).
// 2. Later calls go to that replica, and name the view (gateway/shard_views.h).
// 3. A replica that has not pinned the view, and is no longer at its index, returns ViewLostError.
//
// There is no call to release a view. Requests share the views that have the same index.

namespace vectron {

enum class ViewLease : uint8_t {
  kNone,
  kShort,  // For the time between two stages of a query.
  kLong,   // For a query that has lost a view before, and for the time between pages of an export.
};

inline Status ViewLostError(std::string_view message) {
  return MakeError(Reason::kUnavailable, message, {{"read_view", "lost"}});
}
inline bool IsViewLost(const Status& status) {
  return !status.ok() && DetailsOf(status) == ErrorDetails{{"read_view", "lost"}};
}

}  // namespace vectron
