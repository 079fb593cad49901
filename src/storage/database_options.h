#pragma once

#include <rocksdb/options.h>

#include <cstdint>
#include <memory>

#include "storage/database.h"

namespace vectron::storage {

// Maximum input size of one SST compaction. A compaction temporarily needs that much disk space.
// RocksDB's default of 800 MiB would exceed the free disk space that a node keeps in reserve.
inline constexpr uint64_t kCompactionBytesMax = 128 << 20;

// Converts our options to RocksDB's. Used only by Database.
rocksdb::DBOptions ToRocksOptions(const DatabaseOptions& options);
rocksdb::ColumnFamilyOptions ToRocksOptions(const FamilyOptions& family,
                                            const std::shared_ptr<rocksdb::Cache>& block_cache);

}  // namespace vectron::storage
