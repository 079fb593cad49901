#pragma once

#include <memory>

namespace rocksdb {
class FileSystem;
class Status;
}  // namespace rocksdb

// Without io_uring, RocksDB's MultiGet reads one value after another, so that a batch of uncached
// values waits for the disk once per value. To overlap these waits, Database::MultiGet runs twice.
// The first run only asks the kernel to start reading the blobs, and the second one gets them.

namespace vectron::storage {

// While this object exists, a batched read of a blob file on this thread starts the disk reads, and
// then fails with a status for which IsDeferred is true. A batched read of a table starts all its
// disk reads before it waits for the first.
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
