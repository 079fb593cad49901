#pragma once

#include <string_view>

#include "api/rest/http/types.h"

namespace vectron::api::rest {

// Whether an Accept-Encoding header explicitly allows gzip (RFC 9110, section 12.5.3).
bool AcceptsGzip(std::string_view accept_encoding);

// Compresses the body and adds the Content-Encoding and Vary headers. Leaves the response unchanged
// if compression fails or does not shrink the body. Takes time proportional to the body size, so do
// not call it on a network thread.
void GzipResponse(HttpResponse* response);

}  // namespace vectron::api::rest
