#include "model/shard_file.h"

#include <absl/strings/ascii.h>

#include <algorithm>

namespace vectron {

bool IsPortableFileName(std::string_view name) {
  constexpr size_t kFileNameBytesMax = 200;
  const auto is_portable = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '.' || c == '_' || c == '-';
  };
  return !name.empty() && name.size() <= kFileNameBytesMax && name.front() != '.' &&
         std::all_of(name.begin(), name.end(), is_portable);
}

Status ValidateShardFilePath(std::string_view path) {
  constexpr int kPathDepthMax = 3;
  for (int depth = 0; depth < kPathDepthMax; ++depth) {
    const size_t slash = path.find('/');
    if (!IsPortableFileName(path.substr(0, slash))) break;
    if (slash == std::string_view::npos) return OkStatus();
    path.remove_prefix(slash + 1);
  }
  return InvalidArgument("a shard file has an invalid path");
}

}  // namespace vectron
