#include "storage/purge.h"

#include <fmt/format.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <string>
#include <vector>

#include "storage/database_options.h"
#include "storage/rocks_status.h"

namespace vectron::storage {
namespace {

// Removes deleted and overwritten values from the files of a column family. Works in three phases,
// each of which skips the files that it does not need to rewrite:
//
// 1. Merge all levels into the last, so that tombstones are compacted with the values they delete.
// 2. Rewrite the tables (SST files) that may still hold obsolete values. Earlier compactions kept
//    such values if a snapshot was open at the time.
// 3. Move the live values out of the blob files with garbage, processing as many files at a time
//    as the free disk space allows.
//
// Every step is a complete RocksDB compaction, so the space freed before a failure stays free.
class Purger {
 public:
  Purger(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family, std::atomic<bool>* cancelled)
      : db_(db), family_(family) {
    options_.exclusive_manual_compaction = false;
    options_.canceled = cancelled;
  }

  Status Run() {
    const uint64_t sequence = db_->GetLatestSequenceNumber();
    VECTRON_RETURN_IF_ERROR(SpareBytes(Files(), 0).status());
    VECTRON_RETURN_IF_ERROR(ToStatus(db_->CompactRange(options_, family_, nullptr, nullptr)));

    // RocksDB zeroes the sequence number of an entry once no older version of its key can exist.
    // A table whose sequence numbers are all zero therefore holds no obsolete values.
    options_.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    VECTRON_RETURN_IF_ERROR(RewriteTables(Files(), [&](const rocksdb::SstFileMetaData& table) {
      return table.largest_seqno > 0 && table.smallest_seqno <= sequence;
    }));
    return PurgeBlobs();
  }

 private:
  Status PurgeBlobs() {
    options_.blob_garbage_collection_policy = rocksdb::BlobGarbageCollectionPolicy::kForce;
    const rocksdb::ColumnFamilyMetaData initial = Files();
    if (initial.blob_files.empty()) return OkStatus();
    // Ignore blob files created after this point. Their garbage comes from concurrent writes and
    // could keep this loop running forever.
    const uint64_t newest = initial.blob_files.back().blob_file_number;
    for (uint64_t oldest = 0;;) {
      const rocksdb::ColumnFamilyMetaData files = Files();
      const std::vector<rocksdb::BlobMetaData>& blobs = files.blob_files;  // oldest first
      // RocksDB can collect only the oldest files, so files without garbage are also rewritten if
      // they are older than a file with garbage.
      size_t count = 0;
      for (size_t i = 0; i < blobs.size() && blobs[i].blob_file_number <= newest; ++i) {
        if (blobs[i].garbage_blob_count > 0) count = i + 1;
      }
      if (count == 0) return OkStatus();
      if (blobs.front().blob_file_number == oldest) {
        return MakeError(Reason::kUnavailable,
                         fmt::format("compacting {} did not remove {}", db_->GetName(),
                                     blobs.front().blob_file_name));
      }
      oldest = blobs.front().blob_file_number;
      VECTRON_RETURN_IF_ERROR(CollectOldestBlobs(files, count));
    }
  }

  // Empties at least one and at most `count_max` of the oldest blob files.
  Status CollectOldestBlobs(const rocksdb::ColumnFamilyMetaData& files, size_t count_max) {
    const std::vector<rocksdb::BlobMetaData>& blobs = files.blob_files;
    const auto live_bytes = [&](size_t i) {
      return blobs[i].total_blob_bytes - blobs[i].garbage_blob_bytes;
    };
    VECTRON_ASSIGN_OR_RETURN(const uint64_t spare_bytes, SpareBytes(files, live_bytes(0)));
    // Plan to use only a third of the spare space. RocksDB selects the files to collect as a
    // fraction (the age cutoff) of all blob files. The compactions create new blob files, so that
    // fraction covers more and more files, and about twice the planned bytes can be rewritten.
    uint64_t budget_bytes = spare_bytes / 3;
    size_t count = 1;
    while (count < count_max && live_bytes(count) <= budget_bytes)
      budget_bytes -= live_bytes(count++);
    options_.blob_garbage_collection_age_cutoff =
        std::min(1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(blobs.size()));
    const uint64_t last = blobs[count - 1].blob_file_number;
    return RewriteTables(files, [last](const rocksdb::SstFileMetaData& table) {
      return table.oldest_blob_file_number != 0 && table.oldest_blob_file_number <= last;
    });
  }

  // Compacts the key range of each run of adjacent tables that satisfy `should_rewrite`.
  template <typename Predicate>
  Status RewriteTables(const rocksdb::ColumnFamilyMetaData& files,
                       const Predicate& should_rewrite) {
    for (const rocksdb::LevelMetaData& level : files.levels) {
      const std::vector<rocksdb::SstFileMetaData>& tables = level.files;
      for (auto end = tables.begin(); end != tables.end();) {
        const auto begin = std::find_if(end, tables.end(), should_rewrite);
        if (begin == tables.end()) break;
        // The tables of level 0 are not in key order.
        end = level.level == 0 ? begin + 1 : std::find_if_not(begin, tables.end(), should_rewrite);
        const rocksdb::Slice first(begin->smallestkey);
        const rocksdb::Slice last((end - 1)->largestkey);
        VECTRON_RETURN_IF_ERROR(ToStatus(db_->CompactRange(options_, family_, &first, &last)));
      }
    }
    return OkStatus();
  }

  // Returns the disk space that remains free while one compaction rewrites its tables and
  // `blob_bytes` of blob values. Returns DISK_FULL if there is not enough space for the compaction.
  StatusOr<uint64_t> SpareBytes(const rocksdb::ColumnFamilyMetaData& files,
                                uint64_t blob_bytes) const {
    // A compaction may exceed kCompactionBytesMax by one table and the tables that it overlaps.
    const uint64_t table_bytes = std::min(files.size, 2 * kCompactionBytesMax);
    // Include a margin, because a compaction that runs out of space stops all writes to the
    // database.
    const uint64_t required_bytes = (table_bytes + blob_bytes) / 4 * 5;
    uint64_t free_bytes = 0;
    VECTRON_RETURN_IF_ERROR(ToStatus(db_->GetEnv()->GetFreeSpace(db_->GetName(), &free_bytes)));
    if (free_bytes >= required_bytes) return free_bytes - required_bytes;
    return MakeError(Reason::kDiskFull,
                     fmt::format("compacting {} needs {} free bytes, the disk has {}",
                                 db_->GetName(), required_bytes, free_bytes));
  }

  rocksdb::ColumnFamilyMetaData Files() const {
    rocksdb::ColumnFamilyMetaData files;
    db_->GetColumnFamilyMetaData(family_, &files);
    return files;
  }

  Status ToStatus(const rocksdb::Status& status) const {
    return FromRocksStatus(status, db_->GetName());
  }

  rocksdb::DB* const db_;
  rocksdb::ColumnFamilyHandle* const family_;
  rocksdb::CompactRangeOptions options_;
};

}  // namespace

Status PurgeFamily(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family,
                   std::atomic<bool>* cancelled) {
  return Purger(db, family, cancelled).Run();
}

}  // namespace vectron::storage
