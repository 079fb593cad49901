#include "shard/checkpointer.h"

#include <memory>

#include "base/logging.h"
#include "shard/shard_state.h"

namespace vectron::shard {

Checkpointer::Checkpointer(const ShardOptions& options, const ShardEnvironment& environment,
                           const StateHolder* states, BackgroundRunner* background)
    : shard_id_(options.shard),
      bytes_per_second_max_(options.checkpoint_bytes_per_second_max),
      clock_(*environment.clock),
      pool_(environment.background),
      states_(*states),
      background_(*background) {}

void Checkpointer::StartFlush() {
  background_.SetFlushWanted();
  background_.Start([this] { RunFlushes(); }, pool_);
}

void Checkpointer::RunFlushes() {
  while (background_.TakeFlushWanted()) {
    const Status status = Checkpoint(CheckpointRule::kIfDue);
    if (status.ok()) continue;
    VECTRON_LOG_WARN("shard {}: flush or checkpoint failed: {}", shard_id_.value(),
                     status.ToString());
    return;
  }
}

Status Checkpointer::Checkpoint(CheckpointRule rule) {
  MutexLock serial(mutex_);
  const std::shared_ptr<ShardState> state = states_.Shared();
  PointIndex::CutPtr cut;  // must be destroyed before `state`
  LogIndex applied;
  CheckpointPolicy& policy = state->checkpoint_policy;
  CheckpointPolicy::Observed observed;
  bool unchanged = false;
  {
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(state->failure);
    applied = LogIndex(state->index_applied.load());
    observed = state->index->Observe();
    unchanged = rule != CheckpointRule::kAlways && policy.IsUnchanged(observed);
    const bool wanted = rule != CheckpointRule::kIfDue || policy.IsDue(observed, clock_.Now());
    if (!unchanged && wanted) cut = state->index->MakeCut();
  }
  // Flush the store first, because an index checkpoint that is ahead of the store is unusable.
  VECTRON_RETURN_IF_ERROR(state->store->database().Flush());
  const LogIndex last(state->checkpoint_applied);
  if (cut != nullptr) {
    VECTRON_RETURN_IF_ERROR(
        state->checkpoints.Write(*state->index, *cut, applied, bytes_per_second_max_));
    policy.SetCheckpoint(observed, clock_.Now());
  } else if (unchanged && applied > last) {
    VECTRON_RETURN_IF_ERROR(state->checkpoints.Advance(last, applied));
    policy.AdvanceCheckpoint(clock_.Now());
  } else {
    return OkStatus();
  }
  state->checkpoint_applied.store(applied.value(), std::memory_order_release);
  return OkStatus();
}

}  // namespace vectron::shard
