#include "shard/checkpointer.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "base/logging.h"
#include "shard/shard_state.h"

namespace vectron::shard {
namespace {

// Checks that the disk has space for a new index checkpoint of `vector_count` vectors. The size is
// extrapolated from the previous checkpoint. If space is short, `on_low_disk` decides whether to
// fail or to delete the previous checkpoint.
//
// The caller must have flushed the store (RocksDB). If the process crashes after the previous
// checkpoint is deleted, the index is rebuilt from the store, which must then contain every entry
// that has been truncated from the Raft log.
Status EnsureSpaceForCheckpoint(ShardState* state, uint64_t vector_count,
                                LowDiskPolicy on_low_disk) {
  const LogIndex applied(state->checkpoint_applied);
  const uint64_t previous_count = state->checkpoint_policy.CheckpointVectorCount();
  if (previous_count == 0) return OkStatus();
  const StatusOr<uint64_t> previous_bytes = state->checkpoints.SizeBytes(applied);
  // If the previous checkpoint is corrupt, skip the check, so that the new one can replace it.
  if (!previous_bytes.ok()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const uint64_t free_bytes, state->store->database().FreeBytes());
  const auto estimated_bytes = static_cast<uint64_t>(static_cast<double>(*previous_bytes) /
                                                     static_cast<double>(previous_count) *
                                                     static_cast<double>(vector_count));
  if (on_low_disk == LowDiskPolicy::kKeepPrevious) {
    // The estimate is too high if the previous index was tiny, so never require more free space
    // than the size of the previous checkpoint.
    const uint64_t min_free_bytes = std::min(estimated_bytes, *previous_bytes);
    if (free_bytes >= min_free_bytes) return OkStatus();
    return MakeError(Reason::kDiskFull,
                     fmt::format("the index checkpoint needs about {} free bytes, the disk has {}",
                                 min_free_bytes, free_bytes));
  }
  // Deleting the previous checkpoint is unnecessary if the new one fits with a 25% margin for the
  // Raft log. Deleting it is useless if the new one would still not fit.
  if (free_bytes >= estimated_bytes / 4 * 5 || free_bytes + *previous_bytes < estimated_bytes)
    return OkStatus();
  VECTRON_LOG_WARN("shard {}: deleting the index checkpoint to free space for the next one",
                   state->shard_id.value());
  state->checkpoint_policy.ClearCheckpoint();
  return state->checkpoints.Remove(applied);
}

}  // namespace

Checkpointer::Checkpointer(const ShardOptions& options, const ShardEnvironment& environment,
                           const StateHolder* states, BackgroundRunner* background)
    : shard_id_(options.shard),
      bytes_per_second_max_(options.checkpoint_bytes_per_second_max),
      clock_(*environment.runtime),
      pool_(environment.background),
      states_(*states),
      background_(*background) {}

void Checkpointer::StartFlush() {
  background_.RequestFlush();
  background_.Start([this] { RunFlushes(); }, pool_);
}

void Checkpointer::StartCheckpoint() {
  background_.Start([this] { RunCheckpoint(CheckpointRule::kAlways); }, pool_);
}

void Checkpointer::RunFlushes() {
  while (background_.TakeFlushRequest()) {
    if (!RunCheckpoint(CheckpointRule::kIfDue)) return;
  }
}

bool Checkpointer::RunCheckpoint(CheckpointRule rule) {
  const Status status = Checkpoint(rule);
  if (status.ok()) return true;
  VECTRON_LOG_WARN("shard {}: flush or checkpoint failed: {}", shard_id_.value(),
                   status.ToString());
  return false;
}

Status Checkpointer::Checkpoint(CheckpointRule rule, LowDiskPolicy on_low_disk) {
  MutexLock checkpoint_lock(mutex_);
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  PointIndex::SnapshotPtr index_snapshot;  // must be destroyed before `state`
  LogIndex applied;
  CheckpointPolicy& policy = state->checkpoint_policy;
  CheckpointPolicy::IndexCounts counts;
  bool unchanged = false;
  {
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(state->failure);
    applied = LogIndex(state->index_applied.load());
    counts = state->index->Counts();
    unchanged = rule != CheckpointRule::kAlways && policy.IsUnchanged(counts);
    const bool is_due = rule != CheckpointRule::kIfDue || policy.IsDue(counts, clock_.Now());
    if (!unchanged && is_due) {
      state->recovery_memory_reservation.BeginCheckpoint(state->index->MemoryBytes());
      index_snapshot = state->index->TakeSnapshot();
    }
  }
  // Flush the store first, because an index checkpoint that is ahead of the store is unusable.
  VECTRON_RETURN_IF_ERROR(state->store->database().Flush());
  const LogIndex previous_applied(state->checkpoint_applied);
  if (index_snapshot != nullptr) {
    VECTRON_RETURN_IF_ERROR(
        EnsureSpaceForCheckpoint(state.get(), counts.vector_count, on_low_disk));
    VECTRON_RETURN_IF_ERROR(
        state->checkpoints.Write(*state->index, *index_snapshot, applied, bytes_per_second_max_));
    policy.SetCheckpoint(counts, clock_.Now());
    state->recovery_memory_reservation.EndCheckpoint();
  } else if (unchanged && applied > previous_applied) {
    // The vector index has not changed, so the previous checkpoint is also valid at `applied`.
    VECTRON_RETURN_IF_ERROR(state->checkpoints.Advance(previous_applied, applied));
    policy.AdvanceCheckpoint(clock_.Now());
  } else {
    return OkStatus();
  }
  state->checkpoint_applied.store(applied.value(), std::memory_order_release);
  return OkStatus();
}

}  // namespace vectron::shard
