#pragma once

#include <rocksdb/env.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace vectron::testing {

// Wraps the real file system to simulate a full disk and power loss in tests that use RocksDB.
// Thread-safe.
class FaultyDisk {
 public:
  FaultyDisk();
  ~FaultyDisk();

  // Returns the environment for SharedResources::Options. It is owned by this object.
  rocksdb::Env* env();

  // While the disk is full, every write fails with NoSpace and the free space is reported as 0.
  void SetFull(bool full);
  // Reports the result of `free_bytes_hook` as the free space, even of a full disk. A null hook
  // restores the real value.
  void SetFreeBytesHook(std::function<uint64_t()> free_bytes_hook);

  // Sets a hook that is called with the path before each GetFileSize. Set it only while no database
  // is open.
  void SetGetFileSizeHook(std::function<void(const std::string& path)> get_file_size_hook);

  // Waits for RocksDB's running compactions, and lets no other start until `action` has returned.
  void WithoutCompactions(const std::function<void()>& action);
  // Waits until RocksDB has no compaction that is running or queued.
  void AwaitCompactions();

  // Simulates a power loss. All modifications fail until RestorePower is called.
  void CutPower();
  // Truncates every file to its synced size and makes the disk usable again. Close all databases on
  // the disk first.
  void RestorePower();

 private:
  class FileSystem;
  std::shared_ptr<FileSystem> file_system_;
  std::unique_ptr<rocksdb::Env> env_;
};

}  // namespace vectron::testing
