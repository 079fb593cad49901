#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "consensus/log/log_file.h"

namespace vectron::consensus {

// A preallocated file that is deleted to free space when the disk is full. Even then the database
// must write a little: the log must persist a term and vote at startup, as well as any entry that
// drops a collection, and the stores write their manifests on open. The host keeps one ballast for
// the running process and one for the next startup, because another writer may consume the released
// space. Thread-safe.
class Ballast {
 public:
  // The size is 1/32 of `reserve_bytes`, up to 8 MiB. A zero reserve disables the ballast.
  // `file_system` is not owned.
  Ballast(const std::string& path, uint64_t reserve_bytes, LogFileSystem* file_system);

  static uint64_t SizeFor(uint64_t reserve_bytes);

  // Deletes the file.
  void Release();
  // Deletes the file if the free space is less than the ballast size.
  void ReleaseIfFull();
  // Allocates the file if it does not exist. Call when there is plenty of free space.
  void Allocate();

  uint64_t size_bytes() const { return bytes_; }
  bool is_allocated() const {
    MutexLock lock(mutex_);
    return is_allocated_;
  }

 private:
  const std::string path_;
  const std::string dir_;
  const uint64_t bytes_;
  LogFileSystem* const file_system_;

  mutable Mutex mutex_;
  bool is_allocated_ ABSL_GUARDED_BY(mutex_) = false;
  // The file system does not support preallocation.
  bool is_unsupported_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace vectron::consensus
