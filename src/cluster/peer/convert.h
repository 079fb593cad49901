#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron::cluster {

// The request type of a method without arguments.
struct EmptyRequest {};

// Serializes a request or response of worker_api.h or placement_api.h for another node. The
// templates are instantiated for the types listed at the end of convert_worker.cc,
// convert_placement.cc, hello.cc and raft/stream_messages.cc. wire.h describes the format.
template <typename T>
std::string Encode(const T& value);

// Returns INVALID_ARGUMENT if `bytes` is not a valid T, or contains a value from a newer version
// that this version cannot represent.
template <typename T>
StatusOr<T> Decode(std::string_view bytes);

}  // namespace vectron::cluster
