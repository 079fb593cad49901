#pragma once

#include <atomic>
#include <memory>

#include "base/mutex.h"
#include "base/runtime.h"
#include "index/memory/epoch.h"
#include "shard/shard_options.h"

namespace vectron::shard {

struct ShardState;

// Owns a shard's current ShardState and synchronizes access to it. Reads are lock-free: they call
// Current() while holding a guard from Enter() (epoch-based reclamation). A long-running operation
// instead holds a reference from CurrentShared(), which keeps the state alive even if it is
// replaced. A writer must hold apply_mutex().
//
// Invariants: after Set there is always a state, and Current() and CurrentShared() refer to the
// same one. A replaced state is freed only after all guards acquired before the replacement are
// released.
//
// Thread-safe. Lock order: Checkpointer's mutex, then apply_mutex(), then this class's internal
// mutex or those of ShardState. Do not wait for apply_mutex() under an epoch guard, because Swap
// holds that mutex while it waits for the guards to be released.
class StateHolder {
 public:
  explicit StateHolder(Runtime* runtime) : runtime_(*runtime) {}

  index::EpochManager::Guard Enter() const { return epochs_.Enter(); }
  // The result is valid while the caller holds a guard from Enter.
  const ShardState& Current() const { return *current_.load(std::memory_order_acquire); }
  // Returns an owning reference, or null before Set.
  std::shared_ptr<ShardState> CurrentShared() const;

  // Installs `state` without waiting for readers. Use Swap for all but the first state.
  void Set(std::shared_ptr<ShardState> state);
  // Installs `next`. Returns the previous state once no read uses it.
  std::shared_ptr<ShardState> Swap(std::shared_ptr<ShardState> next)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex_);

  // Installs a state with the same data and a new descriptor (the shard's vector fields and hash
  // range), and persists that descriptor. The indexes of unchanged vector fields are reused.
  // Operations that still hold the previous state fail with UNAVAILABLE. If this method fails, it
  // changes nothing. Precondition: the vector index and the RocksDB store have applied the same log
  // entries.
  Status ChangeDescriptor(ShardDescriptorPtr descriptor, const ShardOptions& options,
                          const ShardEnvironment& environment)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex_);

  // Held by Apply, and briefly by checkpoints, snapshots, compactions and filtered reads to get a
  // consistent view.
  Mutex& apply_mutex() const ABSL_LOCK_RETURNED(apply_mutex_) { return apply_mutex_; }
  // Passed to the shard's PointIndex, so that the guards from Enter also protect its point ids.
  index::EpochManager* epochs() { return &epochs_; }

 private:
  Runtime& runtime_;
  // Keeps the state in current_, and the point ids that the vector indexes refer to, alive while a
  // reader uses them. Declared before state_, which it must outlive.
  index::EpochManager epochs_;
  std::atomic<ShardState*> current_{nullptr};
  mutable Mutex state_mutex_;
  std::shared_ptr<ShardState> state_ ABSL_GUARDED_BY(state_mutex_);
  mutable Mutex apply_mutex_;
};

}  // namespace vectron::shard
