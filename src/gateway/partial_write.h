#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.h"

namespace vectron::gateway {

// Returns the error for a multi-step write that failed after some steps were committed. A step is
// the write to one shard, one page of a write by filter, or one operation of a batch.
//
// The error keeps the reason code of `cause`, and its message starts with `progress`. It has two
// details: "applied" = "partial", and "changed_count", the number of point changes known to be
// committed. Every partly committed write must use this function, because clients interpret an
// error without these details as "nothing was changed".
//
// `cause` may itself come from this function, for example when one operation of a batch was partly
// committed. `changed_count` then replaces the count in `cause`.
Status PartialWriteError(const Status& cause, std::string_view progress, uint64_t changed_count);

}  // namespace vectron::gateway
