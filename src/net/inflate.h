#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron::net {

// Decompresses untrusted data in the gzip (RFC 1952) or zlib (RFC 1950) format. It stops as soon as
// the output exceeds `bytes_max`, so time and memory are bounded whatever the compression ratio.
// Fails with REQUEST_TOO_LARGE if the output exceeds `bytes_max`. Fails with INVALID_ARGUMENT if
// `compressed` is not exactly one complete, valid stream.
StatusOr<std::string> Inflate(std::string_view compressed, size_t bytes_max);

}  // namespace vectron::net
