#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron::server {

// Converts `text` to the form that browsers send in the Origin header: lower case and without the
// scheme's default port, for example "https://app.example:8443". Returns INVALID_ARGUMENT if `text`
// is not an origin.
StatusOr<std::string> NormalizeWebOrigin(std::string_view text);

}  // namespace vectron::server
