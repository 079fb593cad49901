#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/session_table.h"
#include "index/common/number_set.h"
#include "index/common/page_cache.h"
#include "model/data_ops.h"
#include "model/fence.h"
#include "shard/store/garbage_stats.h"
#include "shard/store/record.h"
#include "shard/store/schema.h"
#include "shard/store/shard_descriptor.h"
#include "shard/store/state_hash.h"
#include "storage/database.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::storage {
class DamagedDatabase;
}

namespace vectron::shard {

using index::Number;

// Sums over the points. They are not replicated state.
struct PointTotals {
  Number next_number = 1;                                  // See point_numbers.h.
  uint64_t vector_bytes = 0;                               // See ExactVectorBytes.
  std::array<uint64_t, kVectorFieldsMax> vector_counts{};  // By field number.

  // Adds a point (`sign` = 1) or subtracts it (-1). `header` must list no removed field.
  void Count(const RecordHeader& header, uint32_t exact_vector_bytes, int sign);
};

// Store metadata. Kept in the meta column family and written with every batch.
struct StoreState {
  StateHash hash;  // Includes the applied index and the point count.
  PointTotals totals;
  GarbageStats garbage;  // Data deleted or overwritten since the last compaction.
  Fence fence;           // Requests routed with older cluster metadata than this are rejected.
  internal::ReshardingState resharding = {};
  LogIndex last_write = {};  // The last entry that wrote points or id sets.

  LogIndex applied() const { return hash.index; }
};

// Batch size for bulk record reads. It bounds the memory held by records that have been read but
// not yet processed.
inline constexpr size_t kRecordsPerRead = 64;

using index::Caching;

// Returns the options for iterating over the keys that start with `prefix`, which must not end with
// the byte 0xff, from the key `from` on.
storage::IterateOptions KeysWithPrefix(std::string prefix, const storage::Snapshot* snapshot,
                                       std::string_view from = {});

// Defines the RocksDB column families and keys for a shard's points, and reads them. WriteStage
// performs the writes. Thread-safe.
class Store {
 public:
  static constexpr storage::Family kMeta = 0;
  static constexpr storage::Family kPoints = 1;
  static constexpr storage::Family kVectors = 2;
  static constexpr storage::Family kIdSets = 3;                 // see sets/id_set_store.h
  static constexpr storage::Family kNumbers = 4;                // see point_numbers.h
  static constexpr std::string_view kTenantPrefix = "tenant/";  // In kMeta. See TenantTable.

  struct Options {
    std::string dir;
    // The shard's vector fields and hash range. A new store saves this descriptor; it may be null
    // if the replica will receive it through Raft. An existing store uses its saved descriptor
    // instead.
    ShardDescriptorPtr descriptor;
    size_t write_buffer_bytes = 0;  // For the vectors column family.
    bool create_if_missing = false;
    bool allows_read_only = false;            // See storage::DatabaseOptions.
    LogIndex applied;                         // Initial applied index of a new store.
    bool is_filling = false;                  // Whether a new store is the target of a resharding.
    std::shared_ptr<index::PageCache> cache;  // For NumberReader. May be null.
  };

  // Returns the applied index that Open would find. If the manifest has lost its last flushes, Open
  // deletes their files, which a salvage could read. This does not. Fails like Open.
  static StatusOr<LogIndex> PeekAppliedIndex(const std::string& dir,
                                             std::shared_ptr<storage::SharedResources> resources);

  // Fails with CORRUPTION, INCOMPATIBLE_FORMAT or UNAVAILABLE. A missing store counts as CORRUPTION
  // unless `create_if_missing` is set.
  static StatusOr<std::unique_ptr<Store>> Open(const Options& options,
                                               std::shared_ptr<storage::SharedResources> resources);

  // The readable remains of a damaged store.
  struct Remains {
    std::shared_ptr<storage::DamagedDatabase> database;
    ShardDescriptorPtr descriptor = {};    // Null if it is lost.
    std::optional<StoreState> state = {};  // nullopt if it is lost.
  };
  // See DamagedDatabase::Open.
  static StatusOr<Remains> ReadRemains(const Options& options, const std::string& scratch,
                                       std::shared_ptr<storage::SharedResources> resources);

  // Null if the replica has not received its descriptor yet.
  const ShardDescriptorPtr& descriptor() const { return descriptor_; }
  const Schema& schema() const { return schema_; }
  storage::Database& database() const { return *database_; }
  index::PageCache* cache() const { return cache_.get(); }
  uint64_t cache_owner() const { return cache_owner_; }

  // Whether the store was written by version 1.0, and has no numbers yet (recovery/upgrade.h).
  bool lacks_numbers() const { return lacks_numbers_; }
  static void PutCurrentFormat(storage::WriteBatch* batch);

  // Returns a store on the same database with a new descriptor, and adds to `batch` the writes
  // that store the descriptor and delete the vectors of removed vector fields.
  std::shared_ptr<Store> WithDescriptor(ShardDescriptorPtr descriptor,
                                        storage::WriteBatch* batch) const;

  // Reads the metadata as of `snapshot`, or the current metadata.
  StatusOr<StoreState> ReadState(const storage::Snapshot* snapshot = nullptr) const;
  static void PutState(const StoreState& state, storage::WriteBatch* batch);

  // Client sessions, which are used to detect retried writes.
  StatusOr<consensus::SessionTable> ReadSessions() const;
  static void PutSessionChanges(std::span<const consensus::SessionChange> changes,
                                storage::WriteBatch* batch);
  static void DeleteSessions(storage::WriteBatch* batch);

  // The changes that ChangeRecorder writes, in the meta column family.
  static std::string ChangeKey(uint64_t number);
  static void DeleteChanges(storage::WriteBatch* batch, uint64_t end = UINT64_MAX);

  // Returns the applied index that would survive a crash now.
  LogIndex DurableAppliedIndex() const;

  // Returns one record per key, or nullopt for a point that does not exist.
  StatusOr<std::vector<std::optional<std::string>>> ReadRecords(
      std::span<const std::string> keys, const storage::Snapshot* snapshot,
      Caching caching = Caching::kFill) const;
  // Returns nullopt if the point has no vector in the field.
  StatusOr<std::optional<NamedVector>> ReadVector(size_t field_number, std::string_view key,
                                                  const storage::Snapshot* snapshot) const;
  // Reads the point's vectors that are listed in `names`, or all of them if `names` is empty.
  StatusOr<std::vector<NamedVector>> ReadVectors(std::string_view key, const RecordHeader& header,
                                                 std::span<const std::string> names,
                                                 const storage::Snapshot* snapshot) const;
  // Builds a Record with the fields in `select` from a stored point.
  StatusOr<Record> MakeRecord(PointId id, std::string_view key, std::string_view record,
                              const Select& select, const storage::Snapshot* snapshot) const;

  struct HashCheck {
    StateHash stored;
    StateHash computed;
  };
  // Reads the stored hash and recomputes the hash from all points. This is slow, so it calls
  // `check_cancelled` every few points and stops at the first error.
  StatusOr<HashCheck> CheckHash(const storage::Snapshot* snapshot,
                                const std::function<Status()>& check_cancelled) const;

 private:
  Store() = default;
  static StatusOr<std::unique_ptr<Store>> OpenDatabase(
      const Options& options, const storage::DatabaseOptions& database_options,
      std::shared_ptr<storage::SharedResources> resources);
  Status ReadOrWriteMeta(const Options& options);
  StatusOr<ShardDescriptorPtr> ReadDescriptor() const;

  std::shared_ptr<storage::Database> database_;
  // Constant after Open.
  ShardDescriptorPtr descriptor_;
  Schema schema_;
  bool lacks_numbers_ = false;
  std::shared_ptr<index::PageCache> cache_;
  uint64_t cache_owner_ = index::PageCache::NewOwner();

  // Cache for DurableAppliedIndex.
  mutable Mutex durable_mutex_;
  mutable uint64_t durable_flush_count_ ABSL_GUARDED_BY(durable_mutex_) = ~uint64_t{0};
  mutable LogIndex durable_applied_ ABSL_GUARDED_BY(durable_mutex_);
};

}  // namespace vectron::shard
