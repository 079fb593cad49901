#pragma once

#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/config.h"

namespace vectron::server {

// Returns INVALID_ARGUMENT unless `key` can be sent in an HTTP header. The error message never
// contains the key.
Status ValidateApiKeyText(std::string_view key);

// The settings for API keys and the audit log.
std::vector<Setting> AccessSettings();

}  // namespace vectron::server
