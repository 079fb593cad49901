#pragma once

#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/config.h"

namespace vectron::server {

// Returns INVALID_ARGUMENT unless `key` can be sent in a header. The message never quotes it.
Status ValidateApiKeyText(std::string_view key);

// The settings for API keys and the audit log.
std::vector<Setting> AccessSettings();

}  // namespace vectron::server
