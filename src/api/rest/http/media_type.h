#pragma once

#include <string>
#include <string_view>

namespace vectron::api::rest {

// Returns true if the Content-Type value denotes JSON in UTF-8: "application/json" or a derived
// type such as "application/vnd.x+json". A charset parameter, if present, must be UTF-8 or
// US-ASCII. Other parameters are ignored.
bool IsJsonContentType(std::string_view content_type);

// Returns the boundary of a multipart/form-data Content-Type, or "" for any other value.
std::string FormDataBoundary(std::string_view content_type);

}  // namespace vectron::api::rest
