#include "api/rest/http/url.h"

#include <absl/strings/match.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>

namespace vectron::api::rest {
namespace {

int HexDigit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

// '+' is a space in a query string and a literal plus sign in a path.
enum class PlusSign { kLiteral, kSpace };

StatusOr<std::string> PercentDecode(std::string_view text, PlusSign plus) {
  std::string out;
  out.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '+' && plus == PlusSign::kSpace) {
      out.push_back(' ');
      continue;
    }
    if (text[i] != '%') {
      out.push_back(text[i]);
      continue;
    }
    const int high = i + 2 < text.size() ? HexDigit(text[i + 1]) : -1;
    const int low = high >= 0 ? HexDigit(text[i + 2]) : -1;
    if (low < 0) return InvalidArgument("the URL has a '%' without two hexadecimal digits");
    out.push_back(static_cast<char>(high * 16 + low));
    i += 2;
  }
  // Parts of the URL are echoed in JSON error messages, which must be valid UTF-8.
  if (!simdjson::validate_utf8(out)) {
    return InvalidArgument("the URL is not UTF-8 after percent-decoding");
  }
  return out;
}

// Calls `visit` with each part of `text` between `separator`s.
template <typename Visit>
Status ForEachPart(std::string_view text, char separator, Visit visit) {
  for (;;) {
    const size_t end = text.find(separator);
    VECTRON_RETURN_IF_ERROR(visit(text.substr(0, end)));
    if (end == std::string_view::npos) return OkStatus();
    text.remove_prefix(end + 1);
  }
}

// Reduces "http://host:1/a?b" to "/a?b". Proxies send this absolute form, and servers must accept
// it (RFC 9112, section 3.2.2). Returns false if `target` is not in absolute form.
bool RemoveAuthority(std::string_view* target) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!absl::StartsWithIgnoreCase({target->data(), target->size()},
                                    {scheme.data(), scheme.size()})) {
      continue;
    }
    target->remove_prefix(scheme.size());
    target->remove_prefix(std::min(target->find_first_of("/?#"), target->size()));
    return true;
  }
  return false;
}

}  // namespace

StatusOr<Target> ParseTarget(std::string_view target) {
  const bool is_absolute = RemoveAuthority(&target);
  const size_t fragment = target.find('#');
  if (fragment != std::string_view::npos) target = target.substr(0, fragment);
  const size_t query_start = target.find('?');
  std::string_view path = target.substr(0, query_start);
  if (path.empty() && is_absolute) path = "/";  // RFC 9110, 4.2.3
  if (path.empty() || path.front() != '/') {
    return InvalidArgument("the URL's path must begin with '/'");
  }
  path.remove_prefix(std::min(path.find_first_not_of('/'), path.size()));
  while (path.ends_with('/')) path.remove_suffix(1);

  Target parsed;
  if (!path.empty()) {
    VECTRON_RETURN_IF_ERROR(ForEachPart(path, '/', [&](std::string_view part) -> Status {
      VECTRON_ASSIGN_OR_RETURN(std::string segment, PercentDecode(part, PlusSign::kLiteral));
      parsed.segments.push_back(std::move(segment));
      return OkStatus();
    }));
  }
  if (query_start == std::string_view::npos) return parsed;
  VECTRON_RETURN_IF_ERROR(
      ForEachPart(target.substr(query_start + 1), '&', [&](std::string_view part) -> Status {
        if (part.empty()) return OkStatus();
        const size_t equals = part.find('=');
        VECTRON_ASSIGN_OR_RETURN(std::string key,
                                 PercentDecode(part.substr(0, equals), PlusSign::kSpace));
        std::string value;
        if (equals != std::string_view::npos) {
          VECTRON_ASSIGN_OR_RETURN(value, PercentDecode(part.substr(equals + 1), PlusSign::kSpace));
        }
        parsed.query.emplace_back(std::move(key), std::move(value));
        return OkStatus();
      }));
  return parsed;
}

}  // namespace vectron::api::rest
