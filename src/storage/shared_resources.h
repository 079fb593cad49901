#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

namespace rocksdb {
class Cache;
class Env;
class RateLimiter;
class Statistics;
class WriteBufferManager;
}  // namespace rocksdb

namespace vectron::storage {

class OpenFileAllocator;

// Resources shared by all RocksDB databases in a process. Sharing them limits the databases' total
// memory, threads, open files and disk bandwidth. Immutable and thread-safe.
class SharedResources {
 public:
  struct Options {
    size_t block_cache_bytes = 32 << 20;
    // The limit on the total size of all memtables. Above it, the largest memtable is flushed.
    size_t write_buffer_bytes = 64 << 20;
    int background_thread_count = 2;  // Compaction threads. Flushes have a separate thread.
    // The limit on the total number of open SST and blob files.
    int open_files_max = 4096;
    // The combined rate limit for compactions and flushes. 0 means unlimited.
    uint64_t background_bytes_per_second_max = 0;
    // The RocksDB environment, or null for the default. Not owned, and must outlive all databases.
    rocksdb::Env* env = nullptr;
  };

  explicit SharedResources(const Options& options);
  ~SharedResources();
  SharedResources(const SharedResources&) = delete;
  SharedResources& operator=(const SharedResources&) = delete;

  // Totals over all databases since the process started.
  struct Stats {
    uint64_t wal_written_bytes = 0;
    uint64_t flush_written_bytes = 0;
    uint64_t compaction_written_bytes = 0;
    uint64_t blob_written_bytes = 0;  // Included in the flush and compaction totals.
    uint64_t stall_us = 0;            // Time that writes waited for flushes and compactions.
    uint64_t block_cache_bytes = 0;
    uint64_t write_buffer_bytes = 0;
  };
  Stats GetStats() const;

  // Frees all cached blocks that are not in use. Blocks of deleted files otherwise stay cached
  // until other reads evict them.
  void DropCachedBlocks() const;

 private:
  friend class Database;
  friend class FileScrub;

  const std::unique_ptr<rocksdb::Env> own_env_;
  rocksdb::Env* const env_;
  const std::unique_ptr<OpenFileAllocator> open_files_;
  std::shared_ptr<rocksdb::Cache> block_cache_;
  std::shared_ptr<rocksdb::WriteBufferManager> write_buffers_;
  std::shared_ptr<rocksdb::RateLimiter> rate_limiter_;
  std::shared_ptr<rocksdb::Statistics> statistics_;
};

}  // namespace vectron::storage
