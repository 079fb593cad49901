#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vectron {

// Returns the lowercase hyphenated form of a UUID, or nullopt if `text` is not a UUID. Accepts
// uppercase or lowercase hex digits, with or without hyphens. A hyphenated UUID may also be in
// braces or have the prefix "urn:uuid:". The REST and gRPC APIs both canonicalize point ids with
// this function, so a point has the same id in both.
std::optional<std::string> CanonicalUuid(std::string_view text);

// Like CanonicalUuid, but also accepts the prefix in uppercase ("URN:UUID:"). Used for payload
// values only. Point ids with the uppercase prefix are stored unchanged, as plain strings, so
// lookups would miss existing points if such ids were canonicalized.
std::optional<std::string> CanonicalPayloadUuid(std::string_view text);

}  // namespace vectron
