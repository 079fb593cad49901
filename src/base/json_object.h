#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

// Payloads are stored as the JSON text of an object. Values keep the client's exact text, so
// numbers are never rounded or reformatted. Merging or removing members preserves the text of the
// other members, but not the whitespace around them.
//
// Duplicate keys are preserved in the text, and the last occurrence wins, both when merging and
// when reading. Keys are compared after unescaping.

namespace vectron {

struct JsonLimits {
  size_t bytes_max = 1 << 20;
  size_t depth_max = 64;  // Must not be set above 1,000.
};

// Checks that `text` is a single valid JSON object (RFC 8259, UTF-8) within `limits`. Numbers may
// have any number of digits but must not overflow a double. UTF-16 surrogates in \u escapes must be
// paired. Fails with INVALID_ARGUMENT or LIMIT_EXCEEDED. The error message includes the byte offset
// of the problem, if known.
Status ValidateJsonObject(std::string_view text, const JsonLimits& limits);

// Returns `base` with the top-level members of `patch` merged in. Both must be valid objects; ""
// counts as {}. A top-level null in `patch` removes its key. Other nulls are preserved.
StatusOr<std::string> MergeJsonObjects(std::string_view base, std::string_view patch);

// Returns the object `base` without the top-level members listed in `keys`.
StatusOr<std::string> RemoveJsonKeys(std::string_view base, const std::vector<std::string>& keys);

// Appends `text` (UTF-8) as a JSON string literal, quotes included.
void AppendJsonString(std::string_view text, std::string* out);

// Appends the shortest decimal that parses back to `value`, which must be finite.
void AppendJsonNumber(float value, std::string* out);
void AppendJsonNumber(double value, std::string* out);

}  // namespace vectron
