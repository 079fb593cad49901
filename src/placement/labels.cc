#include "placement/labels.h"

#include <fmt/format.h>
#include <simdjson.h>

#include "base/string_map.h"

namespace vectron::placement {

Status ValidateLabels(const cluster::Labels& labels) {
  constexpr size_t kLabelCountMax = 64;
  constexpr size_t kLabelBytesMax = 255;
  if (labels.size() > kLabelCountMax) {
    return MakeError(Reason::kLimitExceeded, fmt::format("a node has {} labels, the limit is {}",
                                                         labels.size(), kLabelCountMax));
  }
  StringSet keys;
  for (const auto& [key, value] : labels) {
    if (key.empty()) return InvalidArgument("a label's key must not be empty");
    if (key.size() > kLabelBytesMax || value.size() > kLabelBytesMax) {
      return MakeError(
          Reason::kLimitExceeded,
          fmt::format("a label's key or value has more than {} bytes", kLabelBytesMax));
    }
    if (!simdjson::validate_utf8(key) || !simdjson::validate_utf8(value)) {
      return InvalidArgument("a label is not UTF-8");
    }
    if (!keys.insert(key).second) {
      return InvalidArgument(fmt::format("label '{}' appears twice", key));
    }
  }
  return OkStatus();
}

}  // namespace vectron::placement
