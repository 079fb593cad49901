#include "storage/shared_resources.h"

#include <rocksdb/cache.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/rate_limiter.h>
#include <rocksdb/statistics.h>
#include <rocksdb/write_buffer_manager.h>
#if __has_include(<rocksdb/advanced_cache.h>)
#include <rocksdb/advanced_cache.h>  // defines rocksdb::Cache in newer versions
#endif

#include <algorithm>
#include <bit>

#include "storage/open_file_allocator.h"
#include "storage/overlapped_reads.h"

namespace vectron::storage {
namespace {

// Shrinks the file I/O buffers of RocksDB's MANIFEST and write-ahead log. Every open database keeps
// both files open, even while it is idle, and by default RocksDB allocates 64 KB for each file.
class SmallLogBuffers : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "SmallLogBuffers"; }

  rocksdb::FileOptions OptimizeForManifestWrite(
      const rocksdb::FileOptions& options) const override {
    return WithSmallBuffer(FileSystemWrapper::OptimizeForManifestWrite(options));
  }
  rocksdb::FileOptions OptimizeForLogWrite(const rocksdb::FileOptions& options,
                                           const rocksdb::DBOptions& database) const override {
    return WithSmallBuffer(FileSystemWrapper::OptimizeForLogWrite(options, database));
  }

 private:
  static rocksdb::FileOptions WithSmallBuffer(rocksdb::FileOptions options) {
    options.writable_file_max_buffer_size = 1 << 10;  // Larger writes bypass the buffer.
    return options;
  }
};

// A block that is larger than its partition of the cache is read again for every lookup, and the
// Bloom filter of a table with small entries takes several megabytes. By default, RocksDB makes
// partitions as small as 512 KiB.
std::shared_ptr<rocksdb::Cache> NewBlockCache(size_t bytes) {
  constexpr size_t kPartitionBytesMin = 16 << 20;
  const size_t partition_count = std::clamp<size_t>(bytes / kPartitionBytesMin, 1, 64);
  return rocksdb::NewLRUCache(bytes, static_cast<int>(std::bit_width(partition_count)) - 1);
}

}  // namespace

SharedResources::SharedResources(const Options& options)
    : own_env_(rocksdb::NewCompositeEnv(std::make_shared<SmallLogBuffers>(WithDeferredBlobReads(
          (options.env != nullptr ? options.env : rocksdb::Env::Default())->GetFileSystem())))),
      env_(own_env_.get()),
      open_files_(std::make_unique<OpenFileAllocator>(options.open_files_max)),
      block_cache_(NewBlockCache(options.block_cache_bytes)),
      // Memtable memory does not count toward the block cache's capacity. The manager's allow_stall
      // option stays off, because one slow database could otherwise block writes to all the others.
      write_buffers_(std::make_shared<rocksdb::WriteBufferManager>(options.write_buffer_bytes)),
      statistics_(rocksdb::CreateDBStatistics()) {
  if (options.background_bytes_per_second_max > 0) {
    rate_limiter_.reset(rocksdb::NewGenericRateLimiter(
        static_cast<int64_t>(options.background_bytes_per_second_max)));
  }
  statistics_->set_stats_level(rocksdb::StatsLevel::kExceptHistogramOrTimers);
  env_->SetBackgroundThreads(options.background_thread_count, rocksdb::Env::Priority::LOW);
  env_->SetBackgroundThreads(1, rocksdb::Env::Priority::HIGH);
  // Compactions must not take CPU time from queries. Flushes keep their priority, because they free
  // memory that writes wait for.
  env_->LowerThreadPoolCPUPriority(rocksdb::Env::Priority::LOW);
}

SharedResources::~SharedResources() = default;

void SharedResources::DropCachedBlocks() const { block_cache_->EraseUnRefEntries(); }

SharedResources::Stats SharedResources::GetStats() const {
  Stats stats;
  stats.wal_written_bytes = statistics_->getTickerCount(rocksdb::WAL_FILE_BYTES);
  stats.flush_written_bytes = statistics_->getTickerCount(rocksdb::FLUSH_WRITE_BYTES);
  stats.compaction_written_bytes = statistics_->getTickerCount(rocksdb::COMPACT_WRITE_BYTES);
  stats.blob_written_bytes = statistics_->getTickerCount(rocksdb::BLOB_DB_BLOB_FILE_BYTES_WRITTEN);
  stats.stall_us = statistics_->getTickerCount(rocksdb::STALL_MICROS);
  stats.block_cache_bytes = block_cache_->GetUsage();
  stats.write_buffer_bytes = write_buffers_->memory_usage();
  return stats;
}

}  // namespace vectron::storage
