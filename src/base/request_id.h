#pragma once

#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/runtime.h"

namespace vectron {

// The HTTP header and gRPC metadata key of a request id, in requests and in responses.
inline constexpr char kRequestIdHeader[] = "x-request-id";

// Returns the id by which logs, traces and the response refer to a client's request: the one that
// the client has `offered` if that is safe to print anywhere, and otherwise 16 random hex digits.
inline std::string ChooseRequestId(std::string_view offered, Runtime* runtime) {
  constexpr size_t kBytesMax = 64;
  const auto is_safe = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.' || c == ':';
  };
  const bool is_usable = !offered.empty() && offered.size() <= kBytesMax &&
                         std::all_of(offered.begin(), offered.end(), is_safe);
  return is_usable ? std::string(offered) : fmt::format("{:016x}", runtime->NewSeed());
}

}  // namespace vectron
