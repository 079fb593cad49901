#include "base/json_log.h"

#include <simdjson.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <memory>

#include "base/json_object.h"
#include "base/logging.h"

namespace vectron {
namespace {

// Exists only in the JSON format. Its messages are members of a JSON object.
constexpr char kRecordLogger[] = "records";

class JsonStringFlag final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&,
              spdlog::memory_buf_t& out) override {
    std::string json;
    AppendJsonString(ToValidUtf8({message.payload.data(), message.payload.size()}), &json);
    out.append(json);
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<JsonStringFlag>();
  }
};

std::shared_ptr<spdlog::logger> MakeJsonLogger(const char* name, const std::string& members) {
  auto formatter = std::make_unique<spdlog::pattern_formatter>();
  formatter->add_flag<JsonStringFlag>('*').set_pattern(
      R"({"time":"%Y-%m-%dT%H:%M:%S.%e%z","level":"%l",)" + members + "}");
  auto logger =
      std::make_shared<spdlog::logger>(name, std::make_shared<spdlog::sinks::stderr_sink_mt>());
  logger->set_formatter(std::move(formatter));
  logger->set_level(spdlog::default_logger()->level());
  return logger;
}

}  // namespace

void UseJsonLogFormat() {
  spdlog::register_logger(MakeJsonLogger(kRecordLogger, "%v"));
  spdlog::set_default_logger(MakeJsonLogger("vectron", R"("message":%*)"));
}

void LogRecord(std::string_view name, std::string_view object) {
  const std::shared_ptr<spdlog::logger> logger = spdlog::get(kRecordLogger);
  if (logger == nullptr) return VECTRON_LOG_INFO("{} {}", name, object);
  logger->info(fmt::format(R"("message":"{}","record":{})", name, object));
}

std::string ToValidUtf8(std::string_view text) {
  std::string valid(text);
  if (simdjson::validate_utf8(text.data(), text.size())) return valid;
  std::replace_if(valid.begin(), valid.end(), [](char c) { return (c & 0x80) != 0; }, '?');
  return valid;
}

}  // namespace vectron
