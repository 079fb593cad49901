#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/rest/http/types.h"

namespace vectron::api::rest {

// Implements the Fetch standard's CORS protocol, which controls the origins whose pages may read
// responses and send non-simple requests. Clients other than browsers are unaffected, because they
// send no Origin or ignore the response headers.
class CorsPolicy {
 public:
  // Allows no origin.
  CorsPolicy() = default;
  // `origins` must be normalized by NormalizeWebOrigin. A single "*" allows all origins.
  explicit CorsPolicy(std::vector<std::string> origins);

  // Returns the CORS header lines, each ending in CRLF, for any response to a request with this
  // Origin ("" for none).
  std::string HeaderLines(std::string_view origin) const;

  // Returns the response to a preflight request from an allowed origin, and nullopt for any other
  // request. The preflight succeeds even for an unknown path. The browser then sends the actual
  // request, and the web page can read the error response.
  std::optional<HttpResponse> HandlePreflight(const HttpRequest& request,
                                              std::string_view requested_method,
                                              std::string_view requested_headers) const;

 private:
  bool Allows(std::string_view origin) const;

  std::vector<std::string> origins_;
  bool allows_all_ = false;
};

}  // namespace vectron::api::rest
