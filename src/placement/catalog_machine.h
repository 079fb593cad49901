#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"
#include "placement/catalog.h"
#include "placement/catalog_codec.h"

namespace vectron::placement {

using CatalogPtr = std::shared_ptr<const Catalog>;

// The state machine of the placement group, the Raft group that stores the cluster's metadata (the
// catalog). The cluster map is the part of the catalog that gateways and workers see.
//
// The catalog is small, so it is kept in memory as an immutable value, and each change creates a
// new value. The Raft log makes the changes durable. The catalog is also written atomically to a
// checkpoint file from time to time, so that the log can be truncated.
//
// Follows the threading contract of StateMachine; Current() and Map() may be called from any
// thread.
class CatalogMachine : public consensus::StateMachine {
 public:
  struct Options {
    std::string dir;
    // Writes checkpoints in the background. If null, only WriteCheckpoint writes them.
    Runtime* runtime = nullptr;
    // A checkpoint is written automatically after this many applied log entries.
    uint64_t checkpoint_entries = 512;
    // Called on the apply thread after the cluster map changes, with no locks held.
    std::function<void(const cluster::ClusterMapPtr&)> on_cluster_map_change;
  };

  // Loads the checkpoint if there is one. Errors: CORRUPTION, INCOMPATIBLE_FORMAT.
  static StatusOr<std::shared_ptr<CatalogMachine>> Open(Options options);
  ~CatalogMachine() override;

  LogIndex AppliedIndex() const override;
  LogIndex DurableIndex() const override;
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      std::span<const consensus::CommittedEntry> entries) override;
  void RequestFlush() override;
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  Status RestoreSnapshot(const std::string& dir) override;

  // Return the current catalog and the current cluster map. Neither is ever null.
  CatalogPtr Current() const;
  cluster::ClusterMapPtr Map() const;

  // Writes the checkpoint file synchronously.
  Status WriteCheckpoint();

 private:
  explicit CatalogMachine(Options options);

  // Applies one entry to `next` and returns the entry's result. `next` is a copy of the catalog
  // that becomes current once Apply has processed all of its entries.
  consensus::ApplyResult ApplyEntry(const consensus::CommittedEntry& entry, const Command& command,
                                    Catalog* next) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Replaces the whole state.
  Status Load(CheckpointState state);
  CheckpointState CopyState() const;

  const Options options_;
  const std::string path_;  // the checkpoint file

  mutable Mutex mutex_;
  LogIndex applied_index_ ABSL_GUARDED_BY(mutex_);
  CatalogPtr catalog_ ABSL_GUARDED_BY(mutex_);
  cluster::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);
  consensus::SessionTable sessions_ ABSL_GUARDED_BY(mutex_);

  Mutex file_mutex_;  // serializes checkpoint writes; acquired before mutex_
  std::atomic<uint64_t> durable_index_{0};
  std::atomic<bool> flush_queued_{false};
  std::optional<ThreadPool> flush_pool_;  // declared last because its task uses the other members
};

}  // namespace vectron::placement
