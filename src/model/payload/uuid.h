#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vectron {

// Returns the lowercase hyphenated form of a UUID, or nullopt if `text` is not a UUID. Accepts
// either case, optional hyphens, braces and the urn:uuid: prefix. Idempotent. REST and gRPC both
// canonicalize ids with this function, so a point has the same id in both.
std::optional<std::string> CanonicalUuid(std::string_view text);

// Like CanonicalUuid, but for payload values, which may also spell "urn:uuid:" in uppercase. That
// spelling is not canonicalized in point ids, because an existing point with such a string id would
// become unreachable.
std::optional<std::string> CanonicalUuidValue(std::string_view text);

}  // namespace vectron
