#include "storage/database_options.h"

#include <rocksdb/file_checksum.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>

#include "storage/rocks_logger.h"

namespace vectron::storage {

rocksdb::DBOptions ToRocksOptions(const DatabaseOptions& options) {
  rocksdb::DBOptions rocks;
  rocks.create_if_missing = options.create_if_missing;
  rocks.create_missing_column_families = true;
  // By default, RocksDB preallocates 4 MiB for the MANIFEST file. Each collection shard has its own
  // database, whose MANIFEST needs only a few kilobytes.
  rocks.manifest_preallocation_size = 64 << 10;
  // Split the table cache into 4 partitions, because the default 64 take 24 KB even when empty.
  // Using fewer partitions barely increases lock contention: RocksDB pins the table readers of the
  // first files that it opens, so lookups in those files bypass this cache.
  rocks.table_cache_numshardbits = 2;
  // A shard may be opened for a single request. By default, that would start 15 threads for each
  // column family, to open at most 16 files.
  rocks.max_file_opening_threads = 1;
  rocks.atomic_flush = options.durability == Durability::kFlush;
  // Closing a database never flushes its memtables. With Durability::kFlush (no WAL), the owner of
  // the database must flush first if it wants to keep the latest writes.
  rocks.avoid_flush_during_shutdown = options.durability == Durability::kFlush;
  // Sync large sequential writes incrementally, so that they do not delay a WAL or Raft log fsync.
  rocks.bytes_per_sync = 1 << 20;
  // Let the kernel detect the access pattern. With a random access hint, an iterator over uncached
  // files would need a separate disk read for each value.
  rocks.advise_random_on_open = false;
  // All databases share the thread pools in SharedResources, which limit the total number of
  // concurrent flushes and compactions.
  rocks.max_background_jobs = 4;
  rocks.enable_pipelined_write = false;
  rocks.file_checksum_gen_factory = rocksdb::GetFileChecksumGenCrc32cFactory();
  rocks.info_log = MakeRocksLogger(options.dir);
  rocks.stats_dump_period_sec = 0;
  rocks.stats_persist_period_sec = 0;
  return rocks;
}

rocksdb::ColumnFamilyOptions ToRocksOptions(const FamilyOptions& family,
                                            const std::shared_ptr<rocksdb::Cache>& block_cache) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = block_cache;
  // file_format.h depends on the format version, the checksum and the compression.
  table.format_version = 5;
  table.checksum = rocksdb::kXXH3;
  // Index and filter blocks count against the cache, so that memory is bounded.
  table.cache_index_and_filter_blocks = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  table.block_size = 8 << 10;

  rocksdb::ColumnFamilyOptions rocks;
  rocks.write_buffer_size = family.write_buffer_bytes;
  rocks.max_write_buffer_number = family.write_buffer_count_max;
  rocks.level_compaction_dynamic_level_bytes = true;
  rocks.target_file_size_base = 32 << 20;
  rocks.max_bytes_for_level_base = 128 << 20;
  rocks.max_compaction_bytes = kCompactionBytesMax;
  rocks.compression = rocksdb::kNoCompression;
  if (family.blob_bytes_min > 0) {
    rocks.enable_blob_files = true;
    rocks.min_blob_size = family.blob_bytes_min;
    rocks.blob_file_size = family.blob_file_bytes;
    rocks.enable_blob_garbage_collection = false;  // see Database::PurgeDeletedValues
  }
  switch (family.profile) {
    case FamilyProfile::kMeta:
      break;
    case FamilyProfile::kRecords:
      table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
      rocks.compression = rocksdb::kLZ4Compression;
      rocks.blob_compression_type = rocksdb::kLZ4Compression;
      break;
    case FamilyProfile::kVectors:
      // With blob files, the SST files hold only keys and references to the blobs.
      table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
      break;
  }
  rocks.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return rocks;
}

}  // namespace vectron::storage
