#include "api/rest/http/media_type.h"

#include <absl/strings/ascii.h>

#include <string>

namespace vectron::api::rest {
namespace {

std::string_view Trim(std::string_view text) {
  const size_t begin = text.find_first_not_of(" \t");
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(" \t") - begin + 1);
}

// Consumes and returns the text before the next unquoted `delimiter`, or all of it if there is
// none.
std::string_view ConsumeToken(char delimiter, std::string_view* rest) {
  bool is_quoted = false;
  size_t end = 0;
  for (; end < rest->size(); ++end) {
    const char c = (*rest)[end];
    if (c == '"') is_quoted = !is_quoted;
    if (c == '\\' && is_quoted) ++end;
    if (c == delimiter && !is_quoted) break;
  }
  const std::string_view token = rest->substr(0, end);
  rest->remove_prefix(end < rest->size() ? end + 1 : rest->size());
  return Trim(token);
}

}  // namespace

bool IsJsonContentType(std::string_view content_type) {
  const std::string lower = absl::AsciiStrToLower({content_type.data(), content_type.size()});
  std::string_view rest = lower;
  const std::string_view type = ConsumeToken(';', &rest);
  const size_t slash = type.find('/');
  if (slash == std::string_view::npos) return false;
  const std::string_view subtype = type.substr(slash + 1);
  if (subtype != "json" && !subtype.ends_with("+json")) return false;
  while (!rest.empty()) {
    std::string_view value = ConsumeToken(';', &rest);
    if (ConsumeToken('=', &value) != "charset") continue;
    value = Trim(value);
    if (value.size() >= 2 && value.starts_with('"') && value.ends_with('"')) {
      value = value.substr(1, value.size() - 2);
    }
    // "utf8" is a common misspelling, and ASCII is a subset of UTF-8.
    if (value != "utf-8" && value != "utf8" && value != "us-ascii") return false;
  }
  return true;
}

std::string FormDataBoundary(std::string_view content_type) {
  const auto lower = [](std::string_view text) { return absl::AsciiStrToLower(std::string(text)); };
  if (lower(ConsumeToken(';', &content_type)) != "multipart/form-data") return "";
  while (!content_type.empty()) {
    std::string_view value = ConsumeToken(';', &content_type);
    if (lower(ConsumeToken('=', &value)) != "boundary") continue;
    const bool is_quoted = value.size() >= 2 && value.starts_with('"') && value.ends_with('"');
    return std::string(is_quoted ? value.substr(1, value.size() - 2) : value);
  }
  return "";
}

}  // namespace vectron::api::rest
