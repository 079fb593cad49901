#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "backup/object_store.h"
#include "base/runtime.h"

namespace vectron::backup {

struct DirectoryStoreOptions {
  // A Put of a nonempty object fails with DISK_FULL if it would leave less than this free.
  uint64_t reserve_bytes = 0;
  bool is_in_data_dir = false;  // If true, it is normal for the directory not to exist.
  // If not empty, a local file that records across restarts that the directory has been in use.
  std::string record_path = {};
};

// Returns a store that keeps each object as the file `dir`/<key>. Several processes may share
// `dir`, even over a network file system.
//
// A missing `dir` may be a file system that is not mounted. It therefore counts as empty, and
// CreateIfMissing creates it, only if its parent exists and this store has never seen it. It also
// puts a marker file into `dir`. Once the store has seen the marker, a `dir` without it is an empty
// mount point, and counts as missing.
std::unique_ptr<ObjectStore> MakeDirectoryStore(Runtime* runtime, std::string dir,
                                                DirectoryStoreOptions options = {});

}  // namespace vectron::backup
