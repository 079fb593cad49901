#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron::net {

// A parsed address of the form HOST:PORT or [IPV6_ADDRESS]:PORT.
struct HostPort {
  std::string host;
  uint16_t port = 0;
  std::string display_host;  // The host as written, including any brackets.
};

// Returns INVALID_ARGUMENT if `text` is malformed. The error message includes `text`.
StatusOr<HostPort> ParseHostPort(std::string_view text);

}  // namespace vectron::net
