#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <string_view>

#include "base/error.h"

namespace google::protobuf {
class Descriptor;
}

namespace vectron::net {

// Counts `bytes` against a memory limit. Returns an error if the limit is exceeded.
using ParsedSizeCharge = absl::FunctionRef<Status(size_t bytes)>;

// Estimates how much memory it would take to parse `bytes` as a protobuf message of type `type`.
// The estimate itself allocates nothing. Limiting the size on the wire is not enough, because two
// bytes can become a submessage of hundreds of bytes. The contents of strings and of arrays of
// fixed-width numbers are not counted, because they are no larger in memory than on the wire.
//
// Calls `charge` with the estimate for each field, and returns the first error that `charge`
// returns. Returns INVALID_ARGUMENT if `bytes` is malformed. `bytes` must be smaller than 2 GiB.
Status ChargeParsedSize(std::string_view bytes, const google::protobuf::Descriptor& type,
                        ParsedSizeCharge charge);

}  // namespace vectron::net
