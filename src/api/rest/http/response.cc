#include "api/rest/http/response.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <iterator>
#include <optional>
#include <utility>

#include "base/json_log.h"
#include "base/json_object.h"
#include "model/payload/filter.h"

namespace vectron::api::rest {
namespace {

// Returns the value of the Retry-After header in whole seconds, rounded up and at least 1. A 429
// response always has this header. A 503 response has it only if `details` specifies the delay.
std::optional<std::string> RetryAfterSeconds(int http_code, const ErrorDetails& details) {
  if (http_code != 429 && http_code != 503) return std::nullopt;
  for (const auto& [key, value] : details) {
    if (key != "retry_after_ms") continue;
    uint64_t ms = 0;
    std::from_chars(value.data(), value.data() + value.size(), ms);
    return std::to_string(std::max<uint64_t>(1, (ms + 999) / 1000));
  }
  if (http_code == 429) return "1";
  return std::nullopt;
}

int ResponseCodeOf(const Status& status, const ErrorDetails& details) {
  for (const auto& [key, value] : details) {
    if (key == kInvalidFieldDetail) return 422;
  }
  return IsIdSetNotFound(status) ? 404 : HttpCodeOf(status);
}

// Qdrant clients recognize some errors by their exact text. If an error's details contain
// `detail_key`, its message is replaced with Qdrant's: `before` + the detail's value + `after`,
// followed by the detail "hint" if there is one.
struct QdrantMessage {
  std::string_view detail_key;
  std::string_view before;
  std::string_view after;
};
constexpr QdrantMessage kQdrantMessages[] = {
    {"missing_point", "Not found: No point with id ", " found"},
    {"unknown_vector", "Wrong input: Not existing vector name error: ", ""},
};

// Returns the error message for the client. If that is one of kQdrantMessages, adds the original
// message of `status` to `details`.
std::string MessageOf(const Status& status, ErrorDetails* details) {
  std::string original(status.message());
  for (const QdrantMessage& translation : kQdrantMessages) {
    for (const auto& [key, value] : *details) {
      if (key != translation.detail_key) continue;
      std::string message(translation.before);
      message.append(value).append(translation.after);
      for (const auto& [other_key, hint] : *details) {
        if (other_key == "hint") message.append(value.empty() ? "" : ". ").append(hint);
      }
      details->emplace_back("message", std::move(original));
      return message;
    }
  }
  return original;
}

void AppendErrorStatus(const Status& status, ErrorDetails details, std::string* out) {
  out->append("{\"error\":");
  AppendJsonString(ToValidUtf8(MessageOf(status, &details)), out);
  if (const Reason reason = ReasonOf(status); reason != Reason::kNone) {
    out->append(",\"reason\":");
    AppendJsonString(ReasonName(reason), out);
  }
  if (!details.empty()) {
    out->append(",\"details\":{");
    for (const auto& [key, value] : details) {
      if (out->back() != '{') out->push_back(',');
      AppendJsonString(key, out);
      out->push_back(':');
      AppendJsonString(ToValidUtf8(value), out);
    }
    out->push_back('}');
  }
  out->push_back('}');
}

}  // namespace

HttpResponse MakeOkResponse(std::string result, double seconds, std::string_view extra) {
  HttpResponse response;
  response.body.reserve(result.size() + extra.size() + 64);
  response.body = "{\"result\":";
  response.body.append(result);
  response.body.append(",\"status\":\"ok\"");
  if (!extra.empty()) {
    response.body.push_back(',');
    response.body.append(extra);
  }
  response.body.append(",\"time\":");
  AppendJsonNumber(seconds, &response.body);
  response.body.push_back('}');
  return response;
}

HttpResponse MakeErrorResponse(const Status& status, std::string_view request_id, double seconds,
                               std::string_view result) {
  const ErrorDetails details = DetailsOf(status);
  HttpResponse response;
  response.status = ResponseCodeOf(status, details);
  response.body = "{\"result\":";
  response.body.append(result);
  response.body.append(",\"status\":");
  AppendErrorStatus(status, details, &response.body);
  response.body.append(",\"time\":");
  AppendJsonNumber(seconds, &response.body);
  response.body.append(",\"request_id\":");
  AppendJsonString(request_id, &response.body);
  response.body.push_back('}');
  if (response.status == 401) response.headers.emplace_back("WWW-Authenticate", "Bearer");
  if (auto seconds_to_wait = RetryAfterSeconds(response.status, details)) {
    response.headers.emplace_back("Retry-After", *std::move(seconds_to_wait));
  }
  return response;
}

std::string_view HttpStatusText(int status) {
  struct Text {
    int status;
    std::string_view text;
  };
  constexpr Text kTexts[] = {
      {200, "OK"},
      {202, "Accepted"},
      {204, "No Content"},
      {400, "Bad Request"},
      {401, "Unauthorized"},
      {403, "Forbidden"},
      {404, "Not Found"},
      {405, "Method Not Allowed"},
      {408, "Request Timeout"},
      {409, "Conflict"},
      {413, "Payload Too Large"},
      {415, "Unsupported Media Type"},
      {417, "Expectation Failed"},
      {422, "Unprocessable Entity"},
      {429, "Too Many Requests"},
      {431, "Request Header Fields Too Large"},
      {500, "Internal Server Error"},
      {503, "Service Unavailable"},
      {504, "Gateway Timeout"},
      {507, "Insufficient Storage"},
  };
  const auto* found = std::find_if(std::begin(kTexts), std::end(kTexts),
                                   [&](const Text& text) { return text.status == status; });
  return found == std::end(kTexts) ? "Unknown" : found->text;
}

}  // namespace vectron::api::rest
