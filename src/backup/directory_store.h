#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "backup/object_store.h"

namespace vectron::backup {

// Returns a store that keeps each object as the file `dir`/<key>. The first Put creates `dir`.
// Several processes may share `dir`, even over a network file system. A Put of a nonempty object
// fails with DISK_FULL if it would leave less than `reserve_bytes` free.
std::unique_ptr<ObjectStore> MakeDirectoryStore(std::string dir, uint64_t reserve_bytes = 0);

}  // namespace vectron::backup
