#pragma once

#include <memory>

namespace rocksdb {
class FileSystem;
class Status;
}  // namespace rocksdb

// Without io_uring, RocksDB's MultiGet reads one value after another, so that a batch of uncached
// values waits for the disk once per value. To overlap these waits, Database::MultiGet first gets
// only the blobs that are in the page cache, and asks the kernel to start reading the others. It
// then runs again for those.

namespace vectron::storage {

// While this object exists, a batched read on this thread does not wait for a blob. It starts the
// disk read, and fails that value with a status for which IsDeferred is true. A batched read of a
// table starts all its disk reads before it waits for the first.
class DeferBlobReads {
 public:
  DeferBlobReads();
  ~DeferBlobReads();
  DeferBlobReads(const DeferBlobReads&) = delete;
  DeferBlobReads& operator=(const DeferBlobReads&) = delete;

  static bool IsDeferred(const rocksdb::Status& status);
};

// Returns `base`, extended with support for DeferBlobReads.
std::shared_ptr<rocksdb::FileSystem> WithDeferredBlobReads(
    const std::shared_ptr<rocksdb::FileSystem>& base);

}  // namespace vectron::storage
