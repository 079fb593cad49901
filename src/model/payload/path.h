#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace vectron {

inline constexpr size_t kPayloadPathBytesMax = 1'024;

// A path to values in a payload, such as `country.cities[].population`. Keys are separated by '.',
// `[3]` selects one array element, and `[]` selects all elements. A key with characters other than
// letters, digits, '_' and '-' must be double-quoted (`"first name".text`). Even a quoted key
// cannot contain '"' or '\'.
struct PayloadPath {
  struct Step {
    enum class Kind : uint8_t { kKey, kElement, kEveryElement };
    Kind kind = Kind::kKey;
    std::string key;       // For kKey.
    uint64_t element = 0;  // For kElement.

    static bool IsWildcard(const Step& step) { return step.kind == Kind::kEveryElement; }
    bool operator==(const Step&) const = default;
  };
  std::vector<Step> steps;  // Not empty. The first step is a key.

  // Fails with LIMIT_EXCEEDED if `text` is longer than kPayloadPathBytesMax. Fails with
  // INVALID_ARGUMENT on a syntax error, and gives the error's byte offset in the message.
  static StatusOr<PayloadPath> Parse(std::string_view text);
  // Returns the canonical form, which is the same for equivalent paths.
  std::string ToString() const;

  bool operator==(const PayloadPath&) const = default;
};

}  // namespace vectron
