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

// Estimates the memory that parsing `bytes` as a `type` would take, without allocating. Two bytes
// on the wire can become a submessage of hundreds of bytes. The contents of strings and of
// fixed-width arrays are not counted, because they are no larger in memory than on the wire.
//
// Calls `charge` for each field and returns its first error. Returns INVALID_ARGUMENT if `bytes`,
// which must be less than 2 GiB, is malformed.
Status ChargeParsedSize(std::string_view bytes, const google::protobuf::Descriptor& type,
                        ParsedSizeCharge charge);

}  // namespace vectron::net
