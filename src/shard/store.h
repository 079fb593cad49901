#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/fence.h"
#include "common/ids.h"
#include "common/mutex.h"
#include "consensus/session_table.h"
#include "shard/description.h"
#include "shard/garbage.h"
#include "shard/record.h"
#include "shard/schema.h"
#include "shard/state_hash.h"
#include "storage/database.h"

namespace vectron::shard {

// What the store says of itself, kept in its meta family and written
// with every batch.
struct StoreState {
  StateHash hash;  // with the applied index and the number of points
  // Points without any vector, which no index knows.
  uint64_t vectorless_count = 0;
  Garbage garbage;
  Fence fence;

  LogIndex applied() const { return hash.index; }
};

// How many records are read at once by who needs many: what is not wanted of them, or not
// yet, must not be in memory either.
inline constexpr size_t kRecordsPerRead = 64;

// The points of a shard in RocksDB: which families and keys there are, and reads.
// Thread-safe. Writing is WriteStage's.
class Store {
 public:
  static constexpr storage::Family kMeta = 0;
  static constexpr storage::Family kPoints = 1;
  static constexpr storage::Family kVectors = 2;
  static constexpr storage::Family kIdSets = 3;  // see sets/id_set_store.h

  struct Options {
    std::string dir;
    // Of a new store, which may begin without, and of one of a build that did not store all of it.
    // Any other has its own.
    DescriptionPtr description;
    size_t write_buffer_bytes = 0;  // of the vectors' family
    bool create_if_missing = false;
    LogIndex applied;  // of a new one
  };

  // CORRUPTION (also when it is missing and is not to be), INCOMPATIBLE_FORMAT,
  // UNAVAILABLE.
  static StatusOr<std::unique_ptr<Store>> Open(const Options& options,
                                               std::shared_ptr<storage::SharedResources> resources);

  // Null where it has to be learnt yet.
  const DescriptionPtr& description() const { return description_; }
  const Schema& schema() const { return schema_; }
  storage::Database& database() { return *database_; }
  const storage::Database& database() const { return *database_; }

  // What is stored now.
  StatusOr<StoreState> ReadState() const;
  static void PutState(const StoreState& state, storage::WriteBatch* batch);

  StatusOr<consensus::SessionTable> ReadSessions() const;
  static void PutSessionChanges(std::span<const consensus::SessionChange> changes,
                                storage::WriteBatch* batch);

  // The applied index that would survive a crash now.
  LogIndex DurableApplied() const;

  // Of the points with these keys, nothing for those that are not there.
  StatusOr<std::vector<std::optional<std::string>>> ReadRecords(
      std::span<const std::string> keys, const storage::Snapshot* snapshot) const;
  // All vectors of the point, or those of them that are named.
  StatusOr<std::vector<NamedVector>> ReadVectors(std::string_view key, const RecordHeader& header,
                                                 std::span<const std::string> names,
                                                 const storage::Snapshot* snapshot) const;
  // What `select` asks for of a stored point.
  StatusOr<Record> MakeRecord(PointId id, std::string_view key, std::string_view record,
                              const Select& select, const storage::Snapshot* snapshot) const;

  // The hash that is kept and the one that all points come to, at one moment. Slow; ends with what
  // `go_on` says, which is asked every few points, if that is not OK.
  struct HashCheck {
    StateHash kept;
    StateHash computed;
  };
  StatusOr<HashCheck> CheckHash(const std::function<Status()>& go_on) const;

 private:
  Store() = default;
  Status ReadOrWriteMeta(const Options& options);
  StatusOr<DescriptionPtr> ReadDescription(uint64_t format, const Options& options) const;

  std::unique_ptr<storage::Database> database_;
  // Set once it is open.
  DescriptionPtr description_;
  Schema schema_;

  // Of DurableApplied.
  mutable Mutex durable_mutex_;
  mutable uint64_t durable_flush_count_ ABSL_GUARDED_BY(durable_mutex_) = ~uint64_t{0};
  mutable LogIndex durable_applied_ ABSL_GUARDED_BY(durable_mutex_);
};

}  // namespace vectron::shard
