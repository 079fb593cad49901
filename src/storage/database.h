#pragma once

#include <rocksdb/slice.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "storage/shared_resources.h"

namespace rocksdb {
class ColumnFamilyHandle;
struct ColumnFamilyDescriptor;
class DB;
class Iterator;
struct DBOptions;
class Snapshot;
class Status;
class WriteBatch;
}  // namespace rocksdb

// A thin wrapper around RocksDB with the operations that Vectron needs: column families tuned for
// their contents, atomic batches, ordered reads and hard-linked checkpoints.

namespace vectron::storage {

// The index of a column family in DatabaseOptions::families.
using Family = size_t;

// A value that is pinned in the cache instead of being copied.
using PinnedValue = rocksdb::PinnableSlice;

enum class FamilyProfile {
  kMeta,     // A few small values that are rewritten often.
  kRecords,  // Compressed values that are read by key or in key order, and overwritten.
  kVectors,  // Large incompressible values that are read by key.
};

struct FamilyOptions {
  std::string name;
  FamilyProfile profile = FamilyProfile::kRecords;
  // A memtable is flushed when it reaches this size. Writes stall when there are
  // `write_buffer_count_max` memtables and all but one are being flushed.
  size_t write_buffer_bytes = 8 << 20;
  int write_buffer_count_max = 3;
  // Values of at least this size are stored in blob files, which compaction does not rewrite. 0
  // disables blob files. See Database::PurgeDeletedValues.
  size_t blob_bytes_min = 0;
  size_t blob_file_bytes = 64 << 20;
};

enum class Durability {
  // A write is durable once it has been synced (Sync::kYes).
  kWriteAheadLog,
  // There is no write-ahead log, and a write is durable once it has been flushed. All families are
  // flushed atomically, so a crash loses the latest writes but never part of a batch.
  kFlush,
};

struct DatabaseOptions {
  std::string dir;
  std::vector<FamilyOptions> families;  // The first is stored as RocksDB's "default" family.
  // If true, a new database has only the first family until CreateMissingFamilies() is called. The
  // other families appear empty to reads and must not be written until then. This saves about 45 KB
  // of memory per unused family.
  bool create_families_lazily = false;
  Durability durability = Durability::kWriteAheadLog;
  // If false, Open returns NOT_FOUND when `dir` has no database.
  bool create_if_missing = true;
  // Opening writes to the disk. If that is full, open for reads only, instead of failing.
  bool allows_read_only = false;
  // Only for Get and iterators. `families` may then omit the last ones. Unlike an open for writes,
  // this does not delete the files that the manifest does not list.
  bool is_read_only = false;
};

enum class Sync { kNo, kYes };

// A consistent view of all families. Must not outlive its Database.
class Snapshot {
 public:
  ~Snapshot();
  Snapshot(const Snapshot&) = delete;
  Snapshot& operator=(const Snapshot&) = delete;

 private:
  friend class Database;
  Snapshot(rocksdb::DB* db, const rocksdb::Snapshot* snapshot) : db_(db), snapshot_(snapshot) {}

  rocksdb::DB* const db_;
  const rocksdb::Snapshot* const snapshot_;
};

struct ReadOptions {
  const Snapshot* snapshot = nullptr;  // Null reads the latest state.
  // Reads only data that would survive a crash; with kFlush, this skips unflushed data. Not
  // supported with snapshots or iterators.
  bool durable_only = false;
  bool fill_cache = true;
};

struct IterateOptions {
  ReadOptions read;
  std::string lower_bound;  // Inclusive. Empty means unbounded.
  std::string upper_bound;  // Exclusive. Empty means unbounded.
  size_t readahead_bytes = 0;
};

// Iterates over keys and values in key order. Not thread-safe. Must not outlive its Database or
// snapshot. Valid() is false after an error, so check status() at the end of a loop.
class Iterator {
 public:
  ~Iterator();
  Iterator(const Iterator&) = delete;
  Iterator& operator=(const Iterator&) = delete;

  void SeekToFirst();
  // Moves to the first key at or after `key`.
  void Seek(std::string_view key);
  void Next();
  bool Valid() const;
  // key() and value() require Valid(). The views are valid until the iterator moves.
  std::string_view key() const;
  std::string_view value() const;
  Status status() const;

 private:
  friend class Database;
  struct Bounds;
  Iterator(std::string dir, std::unique_ptr<Bounds> bounds);
  void AdvanceChecker();

  const std::string dir_;  // For error messages.
  std::unique_ptr<Bounds> bounds_;
  // Both must be destroyed before bounds_.
  std::unique_ptr<rocksdb::Iterator> iterator_;
  std::unique_ptr<rocksdb::Iterator> checker_;  // May be null. See Database::NewIterator.
};

// An immutable table (SST) or blob file. RocksDB deletes it when it becomes obsolete.
struct StoredFile {
  uint64_t number = 0;  // Newer files have larger numbers.
  std::string path;
  bool is_blob = false;
  uint64_t size_bytes = 0;
  std::string checksum;  // Checksum of the whole file, computed when it was written.
};

class Database;

// A set of changes that are applied atomically. Not thread-safe.
class WriteBatch {
 public:
  // `database` must outlive the batch.
  explicit WriteBatch(const Database& database, size_t reserved_bytes = 0);
  ~WriteBatch();
  WriteBatch(WriteBatch&&) noexcept;
  WriteBatch(const WriteBatch&) = delete;
  WriteBatch& operator=(const WriteBatch&) = delete;

  // The location of a value within the batch.
  struct ValueLocation {
    size_t offset = 0;
    size_t size = 0;
  };
  ValueLocation Put(Family family, std::string_view key, std::string_view value);
  // Stores the concatenation of `value_parts`.
  ValueLocation Put(Family family, std::string_view key,
                    std::span<const std::string_view> value_parts);
  void Delete(Family family, std::string_view key);
  // Deletes all keys in [begin, end).
  void DeleteRange(Family family, std::string_view begin, std::string_view end);

  // Returns the value stored by an earlier Put that has not been rolled back, so that callers need
  // not keep a copy. The view is valid until the batch is modified.
  std::string_view ValueAt(const ValueLocation& location) const;

  // Changes after a save point can be rolled back. Save points nest, and each must be ended by
  // RollBackToSavePoint or DropSavePoint.
  void SetSavePoint();
  void RollBackToSavePoint();
  void DropSavePoint();

  void Clear();
  bool empty() const;
  size_t size_bytes() const;

 private:
  friend class Database;
  const Database& database_;
  std::unique_ptr<rocksdb::WriteBatch> batch_;
};

struct DatabaseStats {
  uint64_t disk_bytes = 0;          // Table and blob files.
  uint64_t blob_bytes = 0;          // The part of disk_bytes in blob files.
  uint64_t blob_garbage_bytes = 0;  // The part of blob_bytes that is known to be garbage.
  uint64_t memtable_bytes = 0;
  uint64_t table_reader_bytes = 0;  // Memory outside the block cache.
  uint64_t pending_compaction_bytes = 0;
  uint64_t key_count_estimate = 0;
};

// A key-value store in one directory. Thread-safe. Any call can fail with DISK_FULL, CORRUPTION
// (whose message names the directory), SHUTTING_DOWN or INTERNAL.
//
// After a failed flush or log write, the database rejects writes but still serves reads. Once disk
// space is available, it resumes automatically within seconds, or immediately on Resume().
class Database {
 public:
  // Opens the database. Checks the size of every table and blob file against the manifest and reads
  // the table footers. Verifying the full contents is left to FileScrub.
  //
  // Returns UNAVAILABLE if another process has the database open, INCOMPATIBLE_FORMAT if it has
  // families that `options` does not list, or CORRUPTION.
  static StatusOr<std::unique_ptr<Database>> Open(const DatabaseOptions& options,
                                                  std::shared_ptr<SharedResources> resources);
  // Does not flush. With kFlush, unflushed writes are lost, as in a crash.
  ~Database();
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  const std::string& dir() const { return options_.dir; }
  // If a full disk caused this, BackgroundError() is DISK_FULL until the database is opened again.
  bool is_read_only() const { return is_read_only_; }

  // Creates the families deferred by DatabaseOptions::create_families_lazily. A no-op if they
  // exist.
  Status CreateMissingFamilies();

  // Sync::kYes requires kWriteAheadLog. The batch may be reused after Clear().
  Status Write(WriteBatch& batch, Sync sync = Sync::kNo);

  // Returns false if the key does not exist.
  StatusOr<bool> Get(Family family, std::string_view key, PinnedValue* value,
                     const ReadOptions& options = {}) const;
  StatusOr<std::optional<std::string>> Get(Family family, std::string_view key,
                                           const ReadOptions& options = {}) const;
  // `values` must have the same size as `keys`. Returns whether each key was found.
  StatusOr<std::vector<bool>> MultiGet(Family family, std::span<const std::string_view> keys,
                                       std::span<PinnedValue> values,
                                       const ReadOptions& options = {}) const;

  std::unique_ptr<Iterator> NewIterator(Family family, IterateOptions options = {}) const;
  std::unique_ptr<Snapshot> NewSnapshot() const;

  // Returns the live table and blob files, oldest first.
  StatusOr<std::vector<StoredFile>> ListFiles() const;

  // Flushes all memtables to disk and waits for completion. Returns BackgroundError(), if any.
  Status Flush();
  // Returns the number of completed flushes. When it increases, reads with
  // ReadOptions::durable_only may return newer data.
  uint64_t flush_count() const;

  // Flushes, then hard-links or copies all files into the new directory `dir`. The result is an
  // independent database with every write that preceded the call.
  Status Checkpoint(const std::string& dir);

  // Compacts the range [begin, end). An empty key means unbounded.
  Status CompactRange(Family family, std::string_view begin, std::string_view end);
  // Removes the family's deleted and overwritten values from its files, except those still visible
  // to a snapshot. Slow, so call it from a background thread. Setting `cancelled` aborts it. Works
  // in steps, so it needs at most about 400 MiB of free space whatever the family's size. Returns
  // DISK_FULL without starting a step if there is too little free space for that step.
  Status PurgeDeletedValues(Family family, std::atomic<bool>* cancelled);
  // Returns the latest sequence number, which increases with every write.
  uint64_t LatestSequence() const;
  // Returns true if an unreleased Snapshot has a sequence number below `sequence`.
  bool HasSnapshotBefore(uint64_t sequence) const;
  // Paths of table and blob files that exist but are not in ListFiles(): obsolete ones that a
  // reader still uses, and new ones that are being written.
  StatusOr<std::set<std::string>> ListNonLiveFiles() const;
  // Makes running and future calls to CompactRange and PurgeDeletedValues return immediately. Call
  // it before closing.
  void DisableManualCompactions();

  // Returns the error that causes writes to be rejected, or OK if they are accepted.
  Status BackgroundError() const;
  // Tries to resume writes after a background error. Returns UNAVAILABLE while automatic recovery
  // is in progress.
  Status Resume();

  // Returns the free space on the database's file system.
  StatusOr<uint64_t> FreeBytes() const;
  // The result is cached until the database changes.
  DatabaseStats Stats() const;

  const SharedResources& resources() const { return *resources_; }

 private:
  friend class FileScrub;
  friend class WriteBatch;
  class Listener;

  Database(DatabaseOptions options, std::shared_ptr<SharedResources> resources);
  rocksdb::ColumnFamilyDescriptor FamilyDescriptor(Family family) const;
  // Returns the families of the existing database, or the initial families of a new one.
  std::vector<Family> FamiliesToOpen(const rocksdb::DBOptions& rocks) const;
  rocksdb::Status OpenFamilies(const rocksdb::DBOptions& rocks);
  // Sets handles[i] as the handle of families[i]. `handles` may be shorter than `families`.
  void SetHandles(std::span<const Family> families,
                  std::span<rocksdb::ColumnFamilyHandle* const> handles);
  // Requires that the family exists.
  rocksdb::ColumnFamilyHandle* Handle(Family family) const;
  // Returns null if the family has not been created yet.
  rocksdb::ColumnFamilyHandle* HandleIfExists(Family family) const;
  std::vector<rocksdb::ColumnFamilyHandle*> Handles() const;
  Status FlushFamilies() ABSL_EXCLUSIVE_LOCKS_REQUIRED(families_mutex_);
  DatabaseStats ComputeStats() const;
  Status CheckFiles() const;
  bool HasImmutableMemtables() const;
  Status FromRocks(const rocksdb::Status& status) const;

  const DatabaseOptions options_;
  const std::shared_ptr<SharedResources> resources_;
  std::shared_ptr<Listener> listener_;
  std::unique_ptr<rocksdb::DB> db_;
  bool is_read_only_ = false;  // Constant after Open.

  // Held while creating families and while flushing. A flush that missed a newly created family
  // would make only part of a batch durable.
  Mutex families_mutex_;
  std::atomic<bool> has_all_families_{false};
  // Indexed by Family. Each handle is set once, and is destroyed before db_.
  std::vector<std::atomic<rocksdb::ColumnFamilyHandle*>> handles_;
  // Indexed by Family. Set before a range deletion is written, and never cleared.
  mutable std::vector<std::atomic<bool>> may_have_range_deletions_;

  mutable Mutex stats_mutex_;
  // The number of changes to the database's files, and LatestSequence(), at the time when `stats_`
  // was computed. `stats_` is out of date once either differs.
  mutable std::pair<uint64_t, uint64_t> stats_as_of_ ABSL_GUARDED_BY(stats_mutex_);
  mutable std::optional<DatabaseStats> stats_ ABSL_GUARDED_BY(stats_mutex_);
};

}  // namespace vectron::storage
