#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "consensus/state_machine.h"
#include "shard/index/declared_indexes.h"
#include "shard/residency.h"
#include "shard/shard_options.h"
#include "shard/shard_summary.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// Holds a shard's current state, and moves it into and out of memory (residency.h, ADR 91).
//
// A state is unloaded only while nobody else has a pointer to it. So a caller needs no lock, but
// must hold the state for as long as it holds one of its views.
//
// Thread-safe. Lock order: load_mutex_, ShardState::apply_mutex, mutex_, then any other.
class ShardLoader {
 public:
  struct Current {
    std::shared_ptr<ShardState> state;            // Null if it is unloaded.
    std::shared_ptr<const ShardSummary> summary;  // Null once the indexes are loaded.
    // The indexes are not loaded, and lack writes or declarations. See FindUnindexedChanges.
    bool has_changes = false;

    bool has_indexes() const { return summary == nullptr; }
  };
  // Monitoring counts like background work, except that it never keeps the indexes in memory.
  enum class User : uint8_t { kClient, kBackground, kMonitoring };

  // The arguments must outlive this object. Call Open first.
  ShardLoader(const ShardOptions* options, const ShardEnvironment* environment)
      : options_(*options), environment_(*environment) {}

  // With ShardOptions::opens_on_demand, a state that has a summary stays unloaded, or opens only
  // its store if the summary is outdated. Otherwise this is OpenWithIndexes and Install.
  Status Open(const std::string& path, ShardState::Mode mode);
  // For a snapshot, `reserved` tells whether memory for its indexes could be reserved.
  StatusOr<std::shared_ptr<ShardState>> OpenWithIndexes(const std::string& path,
                                                        ShardState::Mode mode,
                                                        const Status& reserved = {}) const;
  // Replaces the current state, whose store must be open, with one from OpenWithIndexes.
  void Install(std::shared_ptr<ShardState> state);

  Current current() const;  // Loads nothing.
  // Opens the store if necessary, so the result has a state.
  StatusOr<Current> OpenStore(User user);
  // Loads the dense indexes of a result of OpenStore. The others are then left to the indexer.
  // Fails with MEMORY_FULL if they are large, and do not fit even after idle shards have been
  // unloaded. If that lasts, IVF indexes take the place of the graphs.
  Status LoadIndexes(const Current& loaded);
  // Saves and frees the state. Returns false if it is in use, has failed, or has work to do.
  StatusOr<bool> Unload(std::vector<uint64_t> hash_quantiles);

  // If the shard is unloaded and no entry has a command, counts them as applied and returns true.
  // Every election appends such an entry.
  bool SkipEmptyEntries(std::span<const consensus::CommittedEntry> entries);
  // Returns whether they differ from the last ones.
  bool Declare(const DeclaredIndexes& declared);
  bool is_multitenant() const;

  // Updates Current::has_changes. Call it after Declare, and after a write while holding its state.
  void FindUnindexedChanges();

  void MarkUsed();
  ShardUsage usage() const;
  // See Shard::CorruptionStatus.
  Status CorruptionStatus() const;
  // The result of the last call of LoadIndexes.
  Status index_load_status() const;

 private:
  StatusOr<std::shared_ptr<ShardState>> Reopen(const std::string& path,
                                               const ShardSummary& summary) const;
  Status ReserveAndLoad(const Current& loaded);
  // Call when indexes of this size do not fit. Returns whether to stop waiting for memory.
  bool IsShortageLasting(uint64_t bytes);
  void MakeRoom(uint64_t bytes) const;
  static bool HasWork(const Current& loaded);
  // Returns nullopt before the first call of Declare.
  std::optional<std::string> DeclaredKey(const ShardDescriptor& descriptor) const;
  PayloadSchema DeclaredFields() const;
  void SetState(std::shared_ptr<ShardState>& state) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Touch(User user) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const ShardOptions& options_;
  const ShardEnvironment& environment_;
  std::atomic<bool> is_loading_indexes_{false};
  // For the loader of the indexes: when they first and last did not fit.
  std::optional<std::pair<TimePoint, TimePoint>> shortage_;

  Mutex load_mutex_;  // Held while the store is opened or closed.
  mutable Mutex mutex_;
  std::string path_ ABSL_GUARDED_BY(mutex_);
  Current current_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const DeclaredIndexes> declared_ ABSL_GUARDED_BY(mutex_);
  ShardUsage usage_ ABSL_GUARDED_BY(mutex_);
  uint64_t access_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Status failure_ ABSL_GUARDED_BY(mutex_);  // A load has found a fault.
  Status index_load_status_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
