#pragma once

#include <string_view>

#include "api/rest/http/types.h"

namespace vectron::api::rest {

// Whether an Accept-Encoding header allows gzip by name (RFC 9110, section 12.5.3).
bool AcceptsGzip(std::string_view accept_encoding);

// Compresses the body and adds the Content-Encoding and Vary headers. Leaves the response unchanged
// if that fails or saves nothing. It takes time in proportion to the body, so keep it off the
// network threads.
void GzipResponse(HttpResponse* response);

}  // namespace vectron::api::rest
