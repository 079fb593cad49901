#include "storage/open_file_allocator.h"

#include <rocksdb/db.h>

#include <algorithm>
#include <bit>
#include <string>

#include "base/logging.h"

namespace vectron::storage {
namespace {

// The process's open file limit is divided into equal shares, and each database uses one share as
// its max_open_files. There are always at least this many shares, so that opening the first few
// databases does not change the size of a share.
constexpr size_t kDatabasesMin = 8;
// Upper bound on one database's max_open_files, because each open table reader uses memory.
constexpr int kShareMax = 4096;

void SetLimit(rocksdb::DB* database, int share) {
  const rocksdb::Status set = database->SetDBOptions({{"max_open_files", std::to_string(share)}});
  if (!set.ok()) {
    VECTRON_LOG_WARN("database {}: cannot update max_open_files: {}", database->GetName(),
                     set.ToString());
  }
}

}  // namespace

int OpenFileAllocator::ShareOf(size_t database_count) const {
  const size_t parts = std::bit_ceil(std::max(database_count, kDatabasesMin));
  return std::clamp(static_cast<int>(static_cast<size_t>(files_max_) / parts), kShareMin,
                    kShareMax);
}

void OpenFileAllocator::SetShare(int share) {
  share_ = share;
  for (rocksdb::DB* database : open_databases_) SetLimit(database, share);
}

int OpenFileAllocator::Reserve() {
  MutexLock lock(mutex_);
  ++database_count_;
  const int share = ShareOf(database_count_);
  if (share < share_) SetShare(share);
  return share_;
}

void OpenFileAllocator::Add(rocksdb::DB* database, int share) {
  MutexLock lock(mutex_);
  if (share != share_) SetLimit(database, share_);
  open_databases_.push_back(database);
}

void OpenFileAllocator::Remove(rocksdb::DB* database) {
  MutexLock lock(mutex_);
  if (database != nullptr) std::erase(open_databases_, database);
  --database_count_;
  // Compute the share for twice the current number of databases. Otherwise, opening the next
  // database could immediately undo the increase.
  const int share = ShareOf(2 * database_count_);
  if (share > share_) SetShare(share);
}

}  // namespace vectron::storage
