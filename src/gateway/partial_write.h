#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.h"

namespace vectron::gateway {

// The error of a multi-step write (over shards, pages or batch operations) that failed after some
// steps were committed. Every such write must report through this function, because clients
// interpret an error without these details as "nothing was changed".
//
// Keeps the reason of `cause`, starts the message with `progress`, and sets the details
// "applied" = "partial" and "changed_count", the number of point changes known to be committed. An
// outer step may wrap the result again; its count replaces the inner one.
Status PartialWriteError(const Status& cause, std::string_view progress, uint64_t changed_count);

}  // namespace vectron::gateway
