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
  // the store (the shard's RocksDB database). The rebuild is slow but loses nothing.
  kDeletePrevious,
};

// Makes a shard's applied entries durable by flushing the store and checkpointing the vector index.
// This advances Shard::DurableIndex, up to which the Raft log may be truncated.
//
// Invariants: the store is flushed before the index is written, so a checkpoint is never ahead of
// the store on disk. ShardState::checkpoint_applied advances only once the checkpoint is on disk.
//
// Thread-safe. Checkpoints run one at a time. A checkpoint holds the apply mutex, which blocks the
// shard from applying Raft entries, only while it takes an in-memory snapshot of the index. It does
// not hold that mutex during I/O.
class Checkpointer {
 public:
  // `states` and `background` must outlive this object. Stop `background` before destroying this
  // object.
  Checkpointer(const ShardOptions& options, const ShardEnvironment& environment,
               const StateHolder* states, BackgroundRunner* background);

  // Flushes the store and writes a checkpoint according to `rule`. If the vector index is unchanged
  // and no checkpoint is written, marks the previous checkpoint as valid up to the last applied
  // Raft entry. The caller must not hold the apply mutex.
  Status Checkpoint(CheckpointRule rule, LowDiskPolicy on_low_disk = LowDiskPolicy::kKeepPrevious);
  // Runs Checkpoint(kIfDue) in the background. If a flush is already running, that flush runs once
  // more. If any other background task is running, nothing runs until StartFlush is called again.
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
