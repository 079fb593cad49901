#pragma once

#include <string>
#include <string_view>

#include "api/rest/http/types.h"
#include "base/error.h"

namespace vectron::api::rest {

// Returns a success response: {"result":RESULT,"status":"ok","time":SECONDS}. `result` is JSON
// text. `extra` optionally holds more members of the response object as JSON text, such as `"a":1`.
HttpResponse MakeOkResponse(std::string result, double seconds, std::string_view extra = {});

// The key of the error detail that names the invalid field when a well-formed request fails
// validation. Errors with this detail use HTTP 422, as in Qdrant.
inline constexpr std::string_view kInvalidFieldDetail = "field";

// Returns an error response with the body
// {"result":RESULT,"status":{"error":MESSAGE,"reason":REASON,"details":{...}},"time":SECONDS,
// "request_id":ID}.
// The HTTP code is 422 if `status` has kInvalidFieldDetail, 404 if a stored set of point ids was
// not found, and HttpCodeOf(status) otherwise. Adds Retry-After to every 429, and to a 503 that has
// the detail "retry_after_ms".
HttpResponse MakeErrorResponse(const Status& status, std::string_view request_id,
                               double seconds = 0, std::string_view result = "null");

}  // namespace vectron::api::rest
