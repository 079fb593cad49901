#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "consensus/log/log_file.h"

namespace vectron::consensus {

// A preallocated file that is deleted to free space when the disk is full. Some writes must succeed
// even on a full disk: the Raft term and vote at startup, a log entry that drops a collection, and
// the manifest that RocksDB writes when it opens a database.
//
// A node keeps two ballast files. It releases the first if the disk fills up while it is running.
// Another process may use up that space, so the second is kept for the next startup. Thread-safe.
class Ballast {
 public:
  // `reserve_bytes` is the free disk space below which the node rejects writes. The file's size is
  // 1/32 of that, up to 8 MiB, so 0 disables the ballast. `file_system` is not owned.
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
