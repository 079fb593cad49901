#pragma once

#include <atomic>

#include "base/error.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
}  // namespace rocksdb

namespace vectron::storage {

// Implements Database::PurgeDeletedValues for one column family. Used only by Database.
Status PurgeFamily(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family,
                   std::atomic<bool>* cancelled);

}  // namespace vectron::storage
