#include "api/rest/http/cors.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::api::rest {
namespace {

// The response headers that scripts on other origins may read.
constexpr std::string_view kExposeHeadersLine =
    "Access-Control-Expose-Headers: Vectron-Session, Retry-After, Allow, X-Request-Id\r\n";
// Number of seconds for which a browser may cache a preflight result.
constexpr std::string_view kMaxAge = "7200";

}  // namespace

CorsPolicy::CorsPolicy(std::vector<std::string> origins)
    : origins_(std::move(origins)), allows_all_(origins_ == std::vector<std::string>{"*"}) {}

bool CorsPolicy::Allows(std::string_view origin) const {
  return !origin.empty() && (allows_all_ || std::ranges::contains(origins_, origin));
}

std::string CorsPolicy::HeaderLines(std::string_view origin) const {
  if (origins_.empty()) return {};
  // With "*", browsers do not allow cross-origin requests with credentials, such as the login
  // cookie of a reverse proxy. This is intended: only explicitly listed origins may use them.
  if (allows_all_) return fmt::format("Access-Control-Allow-Origin: *\r\n{}", kExposeHeadersLine);
  // Caches must not reuse a response for a different origin, or for a request without an origin.
  constexpr std::string_view kVary = "Vary: Origin\r\n";
  if (!Allows(origin)) return std::string(kVary);
  return fmt::format(
      "Access-Control-Allow-Origin: {}\r\nAccess-Control-Allow-Credentials: true\r\n{}{}", origin,
      kExposeHeadersLine, kVary);
}

std::optional<HttpResponse> CorsPolicy::HandlePreflight(const HttpRequest& request,
                                                        std::string_view requested_method,
                                                        std::string_view requested_headers) const {
  if (request.method != "OPTIONS" || requested_method.empty() || !Allows(request.origin)) {
    return std::nullopt;
  }
  HttpResponse response;
  response.status = 204;
  response.headers = {{"Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE"},
                      {"Access-Control-Max-Age", std::string(kMaxAge)},
                      {"Vary", "Access-Control-Request-Headers"}};
  // Allow every requested header. This is safe because the server ignores unknown headers.
  if (!requested_headers.empty()) {
    response.headers.emplace_back("Access-Control-Allow-Headers", requested_headers);
  }
  return response;
}

}  // namespace vectron::api::rest
