#pragma once

#include <string>
#include <vector>

#include "base/error.h"

// IP addresses are strings, with IPv6 unbracketed.

namespace vectron::net {

bool IsIpAddress(const std::string& host);

// Resolves `host` to IP addresses, in order of preference. May block for many seconds. Returns
// UNAVAILABLE on failure.
StatusOr<std::vector<std::string>> LookUpHost(const std::string& host);

}  // namespace vectron::net
