#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace vectron {

// Parses RFC 3339 and its common variants into microseconds since 1970-01-01 UTC. Fractional digits
// after the sixth are ignored. Returns nullopt if `text` is not a valid datetime.
//
//   datetime = date [("T" | " ") time [zone]]        letters in either case
//   date     = YYYY "-" M[M] "-" D[D]                a signed year may have five digits
//   time     = h[h] ":" m[m] [":" s[s] ["." digits]]
//   zone     = "Z" | "UTC" | sign hh [[":"] mm [[":"] ss]]     default: UTC
//
// White space may surround the date, the time and the zone.
std::optional<int64_t> ParseTimeUs(std::string_view text);

}  // namespace vectron
