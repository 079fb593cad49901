#pragma once

#include <spdlog/spdlog.h>

#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron {

// VECTRON_LOG_*(format, args...) takes an fmt format string and writes to stderr through spdlog's
// default logger. By default, tests log only warnings and errors.

// Called once, from main(). Returns INVALID_ARGUMENT unless `level` is "trace", "debug", "info",
// "warn", "error" or "off".
Status SetUpLogging(std::string_view level);

}  // namespace vectron

#define VECTRON_LOG_DEBUG(...) ::spdlog::debug(__VA_ARGS__)
#define VECTRON_LOG_INFO(...) ::spdlog::info(__VA_ARGS__)
#define VECTRON_LOG_WARN(...) ::spdlog::warn(__VA_ARGS__)
#define VECTRON_LOG_ERROR(...) ::spdlog::error(__VA_ARGS__)
