#pragma once

#include <cstdint>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/thread_pool.h"
#include "shard/background_runner.h"
#include "shard/shard_options.h"
#include "shard/state_holder.h"

namespace vectron::shard {

// When to write the vector index to disk.
enum class CheckpointRule {
  kAlways,
  kIfChanged,  // If it differs from the last checkpoint.
  kIfDue,      // If it differs and a checkpoint is due (see CheckpointPolicy).
};

// What to do if the disk has no space for a new checkpoint beside the previous one.
enum class LowDiskPolicy {
  kKeepPrevious,  // Fail with DISK_FULL instead of filling the disk.
  // Delete the previous checkpoint first. After a crash during the write, the index is rebuilt from
  // the store, which is slow but loses nothing.
  kDeletePrevious,
};

// Makes a shard's applied entries durable by flushing the store and checkpointing the vector index.
// This advances Shard::DurableIndex, up to which the Raft log may be truncated.
//
// Invariants: the store is flushed before the index is written, so a checkpoint is never ahead of
// the store on disk. ShardState::checkpoint_applied advances only once the checkpoint is on disk.
//
// Thread-safe. Checkpoints run one at a time. They hold the apply mutex only to take a consistent
// snapshot of the index, not during I/O.
class Checkpointer {
 public:
  // `states` and `background` must outlive this object. Stop `background` before destroying this
  // object.
  Checkpointer(const ShardOptions& options, const ShardEnvironment& environment,
               const StateHolder* states, BackgroundRunner* background);

  // Flushes the store and writes a checkpoint according to `rule`. If the vector index is unchanged
  // and no checkpoint is written, advances the previous checkpoint to the applied log index. The
  // caller must not hold the apply mutex.
  Status Checkpoint(CheckpointRule rule, LowDiskPolicy on_low_disk = LowDiskPolicy::kKeepPrevious);
  // Requests Checkpoint(kIfDue) in the background. If another kind of background task is running,
  // the request stays pending until the next call.
  void StartFlush();
  // Runs Checkpoint(kAlways) in the background, unless another background task is running.
  void StartCheckpoint();

 private:
  void RunFlushes();
  // Calls Checkpoint. If that fails, logs the error and returns false.
  bool RunCheckpoint(CheckpointRule rule);

  const ShardId shard_id_;
  const uint64_t bytes_per_second_max_;
  const Clock& clock_;
  ThreadPool* const pool_;
  const StateHolder& states_;
  BackgroundRunner& background_;

  // Serializes checkpoints. Acquired before the apply mutex.
  Mutex mutex_;
};

}  // namespace vectron::shard
