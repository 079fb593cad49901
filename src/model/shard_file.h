#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron {

// One file of a shard's snapshot, as exported for a backup.
struct ShardFile {
  std::string path;  // Relative to the snapshot's directory.
  uint64_t size_bytes = 0;
  std::string sha256;  // 64 lowercase hex digits.

  bool operator==(const ShardFile&) const = default;
};

// Whether `name` has 1 to 200 characters of [A-Za-z0-9._-] and does not start with a dot.
bool IsPortableFileName(std::string_view name);

// Returns INVALID_ARGUMENT unless `path` consists of one to three components, separated by '/',
// that each satisfy IsPortableFileName. This prevents path traversal.
Status ValidateShardFilePath(std::string_view path);

}  // namespace vectron
