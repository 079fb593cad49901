#include "base/logging.h"

#include <fmt/format.h>
#include <spdlog/sinks/stdout_color_sinks.h>
#include <spdlog/spdlog.h>

#include <array>
#include <utility>

namespace vectron {

Status SetUpLogging(std::string_view level) {
  constexpr std::array<std::pair<std::string_view, spdlog::level::level_enum>, 6> kLevels = {{
      {"trace", spdlog::level::trace},
      {"debug", spdlog::level::debug},
      {"info", spdlog::level::info},
      {"warn", spdlog::level::warn},
      {"error", spdlog::level::err},
      {"off", spdlog::level::off},
  }};
  for (const auto& [name, value] : kLevels) {
    if (name != level) continue;
    auto logger = std::make_shared<spdlog::logger>(
        "vectron", std::make_shared<spdlog::sinks::stderr_color_sink_mt>());
    logger->set_pattern("%Y-%m-%dT%H:%M:%S.%e%z %^%L%$ %v");
    logger->set_level(value);
    logger->flush_on(spdlog::level::trace);
    spdlog::set_default_logger(std::move(logger));
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("log level '{}' is not one of trace, debug, info, warn, error, off", level));
}

void internal::FormatAndLog(LogLevel level, fmt::string_view format, fmt::format_args args) {
  constexpr std::array kSpdlogLevels = {spdlog::level::debug, spdlog::level::info,
                                        spdlog::level::warn, spdlog::level::err};
  const spdlog::level::level_enum spdlog_level = kSpdlogLevels[static_cast<size_t>(level)];
  spdlog::logger* const logger = spdlog::default_logger_raw();
  if (!logger->should_log(spdlog_level)) return;
  logger->log(spdlog_level, spdlog::string_view_t(fmt::vformat(format, args)));
}

}  // namespace vectron
