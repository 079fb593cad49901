#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"

namespace vectron::api::rest {

struct Target {
  std::vector<std::string> segments;                       // Decoded path segments.
  std::vector<std::pair<std::string, std::string>> query;  // Decoded parameters, in order.
};

// Parses an HTTP request target, such as "/a/b%20c?x=1" or "http://host/a". Ignores the host. Also
// ignores extra leading slashes and all trailing slashes, because clients produce them when joining
// a base URL and a path. Returns INVALID_ARGUMENT for a bad percent escape, a path that does not
// begin with '/', or invalid UTF-8.
StatusOr<Target> ParseTarget(std::string_view target);

}  // namespace vectron::api::rest
