#pragma once

#include <rocksdb/options.h>

#include <memory>

#include "storage/database.h"

namespace vectron::storage {

// Converts our options to RocksDB's. Used only by Database.
rocksdb::DBOptions ToRocksOptions(const DatabaseOptions& options);
rocksdb::ColumnFamilyOptions ToRocksOptions(const FamilyOptions& family,
                                            const std::shared_ptr<rocksdb::Cache>& block_cache);

}  // namespace vectron::storage
