#pragma once

#include <cstdint>
#include <functional>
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
    bool is_awaited = false;  // The indexes are not loaded, and a request has needed them.

    bool has_indexes() const { return summary == nullptr; }
    bool needs_load() const { return has_changes || is_awaited; }
  };
  // Monitoring counts like background work, except that it never keeps the indexes in memory.
  enum class User : uint8_t { kClient, kBackground, kMonitoring };

  // The arguments must outlive this object. Call Open first.
  ShardLoader(const ShardOptions* options, const ShardEnvironment* environment)
      : options_(*options), environment_(*environment) {}

  // With ShardOptions::opens_on_demand, a state that has a summary stays unloaded, or opens only
  // its store if the summary is outdated. Otherwise the indexes are loaded too, if they fit.
  Status Open(const std::string& path, ShardState::Mode mode);
  // Opens the state that a snapshot has put into `path`, and loads its dense indexes. Returns
  // MEMORY_FULL if they do not fit. Calls `on_progress` regularly, and stops if that fails.
  StatusOr<std::shared_ptr<ShardState>> OpenSnapshot(const std::string& path, ShardState::Mode mode,
                                                     const std::function<Status()>& on_progress);
  // Replaces the current state, whose store must be open, with one whose indexes are loaded.
  void Install(std::shared_ptr<ShardState> state);

  Current current() const;  // Loads nothing.
  // Opens the store if necessary, so the result has a state.
  StatusOr<Current> OpenStore(User user);
  // Works for a short while on loading the dense indexes of a result of OpenStore, and returns
  // whether they are loaded. The others are then left to the indexer. Returns MEMORY_FULL if they
  // do not fit now (see ReserveOrReplace).
  StatusOr<bool> LoadIndexesStep(const Current& loaded);
  // Sets Current::is_awaited, unless the indexes are loaded.
  void MarkAwaited();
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
  // The result of the last call of LoadIndexesStep.
  Status index_load_status() const;

 private:
  StatusOr<std::shared_ptr<ShardState>> Reopen(const std::string& path,
                                               const ShardSummary& summary) const;
  // Returns once the dense indexes of a state that is not in use yet are loaded.
  Status LoadIndexesOfNewState(ShardState& state, TimePoint begin,
                               const std::function<Status()>& on_progress) const;
  ShardSummary Summarize(const ShardState& state, const ReadView& view) const;
  void MakeRoomForStore() const;
  static bool HasWork(const Current& loaded);
  // Returns nullopt before the first call of Declare.
  std::optional<std::string> DeclaredKey(const ShardDescriptor& descriptor) const;
  PayloadSchema DeclaredFields() const;
  void SetState(std::shared_ptr<ShardState>& state) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Touch(User user) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const ShardOptions& options_;
  const ShardEnvironment& environment_;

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
