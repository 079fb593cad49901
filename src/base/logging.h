#pragma once

#include <fmt/format.h>

#include <string_view>

#include "base/error.h"

namespace vectron {

// VECTRON_LOG_*(format, args...) takes an fmt format string and writes to stderr through spdlog's
// default logger. By default, tests log only warnings and errors.

// Called once, from main(). Returns INVALID_ARGUMENT unless `level` is "trace", "debug", "info",
// "warn", "error" or "off".
Status SetUpLogging(std::string_view level);

namespace internal {

enum class LogLevel { kDebug, kInfo, kWarn, kError };

// Not a template, because spdlog's templates compile all of fmt's formatter in each unit that logs.
void FormatAndLog(LogLevel level, fmt::string_view format, fmt::format_args args);

template <typename... Args>
void Log(LogLevel level, fmt::format_string<Args...> format, Args&&... args) {
  FormatAndLog(level, format, fmt::make_format_args(args...));
}

}  // namespace internal
}  // namespace vectron

#define VECTRON_LOG_AT(level, ...) \
  ::vectron::internal::Log(::vectron::internal::LogLevel::level, __VA_ARGS__)
#define VECTRON_LOG_DEBUG(...) VECTRON_LOG_AT(kDebug, __VA_ARGS__)
#define VECTRON_LOG_INFO(...) VECTRON_LOG_AT(kInfo, __VA_ARGS__)
#define VECTRON_LOG_WARN(...) VECTRON_LOG_AT(kWarn, __VA_ARGS__)
#define VECTRON_LOG_ERROR(...) VECTRON_LOG_AT(kError, __VA_ARGS__)
