#pragma once

#include <cstddef>
#include <vector>

#include "base/mutex.h"

namespace rocksdb {
class DB;
}  // namespace rocksdb

namespace vectron::storage {

// Divides the process's budget of open files evenly among its databases. A database's share is its
// RocksDB max_open_files option. A larger share makes reads faster, because reopening an SST or
// blob file costs more than reading from it.
//
// Changing a share is expensive, because RocksDB rewrites the database's OPTIONS file. Shares
// therefore change only when the number of databases doubles or halves. Thread-safe.
class OpenFileAllocator {
 public:
  // The lowest max_open_files that RocksDB accepts.
  static constexpr int kShareMin = 20;

  explicit OpenFileAllocator(int files_max) : files_max_(files_max) {}

  // Reserves a share for one more database and returns the share. Reduces the other shares first
  // if necessary.
  int Reserve();
  // Registers a database that was opened with the `share` returned by Reserve.
  void Add(rocksdb::DB* database, int share);
  // Releases a share before `database` is closed. Pass null if the database failed to open.
  void Remove(rocksdb::DB* database);

 private:
  int ShareOf(size_t database_count) const;
  void SetShare(int share) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int files_max_;
  Mutex mutex_;
  size_t database_count_ ABSL_GUARDED_BY(mutex_) = 0;  // Includes databases that are being opened.
  int share_ ABSL_GUARDED_BY(mutex_) = ShareOf(0);
  std::vector<rocksdb::DB*> open_databases_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::storage
