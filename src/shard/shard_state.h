#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/session_table.h"
#include "index/memory/epoch.h"
#include "model/payload/filter_ref.h"
#include "shard/checkpoint_policy.h"
#include "shard/fields/payload_index_cache.h"
#include "shard/garbage_stats.h"
#include "shard/index_checkpoints.h"
#include "shard/point_index.h"
#include "shard/recovery_memory_reservation.h"
#include "shard/shard_descriptor.h"
#include "shard/shard_options.h"
#include "shard/state_hash.h"
#include "shard/store.h"
#include "storage/file_scrub.h"

namespace vectron::shard {

// A file in a shard snapshot. It holds the vector index's memory use in bytes, as a decimal number.
inline constexpr char kIndexBytesFile[] = "/INDEX_BYTES";

// Marker file that is written when corruption is detected. It makes the next Open verify all files.
inline constexpr char kCorruptionMarkerFile[] = "/CORRUPT";

// The part of a shard that a snapshot restore replaces: the store (the points in RocksDB), the
// vector index, the payload indexes, and the applied log positions. Used only within src/shard.
//
// Thread safety: stated for each group of members.
struct ShardState {
  enum class Mode {
    kCreate,
    kOpen,
    kFromSnapshot,  // A snapshot from another replica. Fully verified before use.
  };
  // Initial contents of a newly created state.
  struct InitialState {
    ShardDescriptorPtr descriptor;
    LogIndex applied;
    bool is_filling = false;
  };
  static StatusOr<std::shared_ptr<ShardState>> Open(const std::string& path, Mode mode,
                                                    const InitialState& initial,
                                                    const ShardOptions& options,
                                                    const ShardEnvironment& environment,
                                                    index::EpochManager* epochs);
  ShardState(std::string state_path, std::shared_ptr<Store> opened, const ShardOptions& options,
             MemoryLimit* memory, TimePoint now)
      : shard_id(options.shard),
        path(std::move(state_path)),
        store(std::move(opened)),
        checkpoints(path + "/index"),
        checkpoint_policy({options.checkpoint_interval, options.checkpoint_changed_fraction,
                           options.checkpoint_changed_min, options.checkpoint_wait_max},
                          now),
        recovery_memory_reservation(memory) {}
  // Removes the directory `path` if `replaced` is set.
  ~ShardState();

  LogIndex applied() const {
    return LogIndex(std::min(store_applied.load(std::memory_order_acquire),
                             index_applied.load(std::memory_order_acquire)));
  }
  LogIndex stored() const { return LogIndex(store_applied.load(std::memory_order_acquire)); }
  bool serveable() const { return applied() >= serveable_from && !is_uninitialized(); }
  // An uninitialized state has no descriptor (the shard's vector fields and hash range) yet and
  // cannot hold points.
  bool is_uninitialized() const { return store->descriptor() == nullptr; }
  // Does background work on the vector index (see Shard::DoIndexWork), and reports the new size of
  // the index to `recovery_memory_reservation`.
  bool DoIndexWork(size_t count_max) const;
  // Returns the first corruption detected, or OK. The OK case is cheap.
  Status CorruptionStatus() const;
  // Records the first corruption in memory and on disk, and logs it. Thread-safe.
  void MarkCorrupt(const Status& corruption) const;
  // Returns `status`, the result of an operation on this state. If it is CORRUPTION or a disk
  // fault, also marks the state as corrupt so that the shard stops serving. A disk fault becomes
  // UNAVAILABLE.
  Status RecordIfCorrupt(Status status) const;
  // Returns CORRUPTION once corruption has been detected, and UNAVAILABLE unless serveable().
  Status CheckServeable() const;
  // Copies the values in `state` to the members that other threads read, such as `store_applied`
  // and `point_count`. Also appends `new_hashes` to `recorded_hashes`.
  void Publish(const StoreState& state, std::span<const StateHash> new_hashes = {});
  StateHash hash() const {
    MutexLock lock(hash_mutex);
    return published_hash;
  }
  // Returns the hash that was recorded at log index `marker_index` for a consistency check (see
  // Shard::Verify). Only the most recent hashes since Open are kept.
  std::optional<StateHash> HashAt(LogIndex marker_index) const;

  // Timings of Open, for logging.
  struct OpenTimes {
    Duration store{};  // Time to open the store.
    Duration index{};  // Time to load or rebuild the vector index.
    TimePoint start;
    TimePoint end;
  };

  // Constant after Open.
  OpenTimes open_times;
  const ShardId shard_id;
  const std::string path;
  std::shared_ptr<Store> store;
  std::unique_ptr<PointIndex> index;
  LogIndex replay_from;     // The last log index that the vector index had applied at Open.
  LogIndex serveable_from;  // The last log index that the store had applied at Open.

  // Guarded by StateHolder::apply_mutex().
  consensus::SessionTable sessions;
  StoreState store_state;
  // Set by an error that left the store and the index inconsistent. No more entries are applied
  // until the shard is reopened, which repairs it.
  Status failure;

  // The next key that IndexRebuilder copies, or nullopt if it has copied all keys. Guarded by
  // StateHolder::apply_mutex().
  std::optional<std::string> rebuild_cursor;

  // Written under StateHolder::apply_mutex(). May be read without it.
  std::atomic<uint64_t> store_applied{0};
  // Like store_applied, but advanced before the store is written, so it is an upper bound on the
  // entries that a reader can observe.
  std::atomic<uint64_t> store_visible_max{0};
  std::atomic<uint64_t> index_applied{0};
  std::atomic<uint64_t> point_count{0};
  // The oldest metadata versions that the shard accepts from requests that address the collection
  // by name and by alias (see model/fence.h). They are written in this order and read in the
  // opposite order, so a reader never pairs `fence_by_alias` with an older `fence_by_name`.
  std::atomic<uint64_t> fence_by_name{0};
  std::atomic<uint64_t> fence_by_alias{0};
  std::atomic<bool> replaced{false};
  // From StoreState::resharding. A target serves once both its store and its indexes have the entry
  // at `filled_at`, which is kStillFilling until the store has it.
  static constexpr uint64_t kStillFilling = UINT64_MAX;
  std::atomic<uint64_t> filled_at{0};
  std::atomic<bool> is_sealed{false};
  // Compaction moves vectors to other slots of the vector index in batches, without advancing the
  // log index. These two members count the batches that have begun and ended.
  // To detect a concurrent move, a search reads `relocations_ended` before it starts and
  // `relocations_begun` after it ends. It overlapped a move if the second value is larger.
  std::atomic<uint64_t> relocations_begun{0};
  std::atomic<uint64_t> relocations_ended{0};
  // True if an entry applied since Open carried the descriptor.
  std::atomic<bool> is_descriptor_in_log{false};
  Mutex scrub_mutex;  // Held while Shard::Scrub has a file open.
  std::unique_ptr<storage::FileScrub> scrub ABSL_GUARDED_BY(scrub_mutex);
  mutable Mutex hash_mutex;
  StateHash published_hash ABSL_GUARDED_BY(hash_mutex);
  GarbageStats published_garbage ABSL_GUARDED_BY(hash_mutex);
  internal::ReshardingState published_resharding ABSL_GUARDED_BY(hash_mutex);
  std::deque<StateHash> recorded_hashes ABSL_GUARDED_BY(hash_mutex);  // See HashAt.

  // See cluster::ReplicaReport::hash_quantiles.
  std::vector<uint64_t> hash_quantiles ABSL_GUARDED_BY(hash_mutex);
  std::atomic<uint64_t> point_count_of_quantiles{0};

  PayloadIndexCache payload_indexes;

  // Guarded by Checkpointer's mutex.
  IndexCheckpoints checkpoints;
  // Written under Checkpointer's mutex. May be read without it.
  std::atomic<uint64_t> checkpoint_applied{0};
  CheckpointPolicy checkpoint_policy;
  // Reserves the memory that the vector index would need to recover from a crash. Thread-safe.
  mutable RecoveryMemoryReservation recovery_memory_reservation;

 private:
  // Verifies all files if the state is a received snapshot or was marked corrupt.
  Status VerifyStore(Mode mode);
  Status OpenIndex(index::EpochManager* epochs, const IndexResources& resources, TimePoint now);
  Status BuildIndex(index::EpochManager* epochs, const IndexResources& resources);
  std::string CorruptionMarkerPath() const { return path + kCorruptionMarkerFile; }

  // Mutable because const reads may detect corruption.
  mutable std::atomic<bool> is_corrupt_{false};
  mutable Mutex corruption_mutex_;
  mutable Status corruption_ ABSL_GUARDED_BY(corruption_mutex_);
};

}  // namespace vectron::shard
