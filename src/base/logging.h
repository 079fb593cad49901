#pragma once

#include <spdlog/spdlog.h>

#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron {

// VECTRON_LOG_*(format, args...) takes an fmt format string and writes to stderr through spdlog's
// default logger. main sets up logging once. By default, tests log only warnings and errors.

// `level` is one of trace, debug, info, warn, error and off. Returns INVALID_ARGUMENT otherwise.
Status SetUpLogging(std::string_view level);

}  // namespace vectron

#define VECTRON_LOG_DEBUG(...) ::spdlog::debug(__VA_ARGS__)
#define VECTRON_LOG_INFO(...) ::spdlog::info(__VA_ARGS__)
#define VECTRON_LOG_WARN(...) ::spdlog::warn(__VA_ARGS__)
#define VECTRON_LOG_ERROR(...) ::spdlog::error(__VA_ARGS__)
