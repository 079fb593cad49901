#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/atomic_file.h"
#include "base/check.h"
#include "base/logging.h"
#include "shard/shard.h"
#include "shard/shard_state.h"

// A shard's background work: graph construction, flushes, checkpoints and snapshots.

namespace vectron::shard {

bool Shard::DoIndexWork(size_t count_max) {
  const auto guard = states_.Enter();
  return states_.Current().index->DoWork(count_max);
}

void Shard::RequestFlush() {
  states_.Shared()->checkpoint_policy.Request();
  StartFlush();
}

void Shard::StartFlush() {
  background_.SetFlushWanted();
  background_.Start([this] { RunFlushes(); }, environment_.background);
}

void Shard::RunFlushes() {
  while (background_.TakeFlushWanted()) {
    const Status status = Checkpoint(CheckpointRule::kIfDue);
    if (status.ok()) continue;
    VECTRON_LOG_WARN("shard {}: flush or checkpoint failed: {}", options_.shard.value(),
                     status.ToString());
    return;
  }
}

Status Shard::Checkpoint(CheckpointRule rule) {
  MutexLock serial(checkpoint_mutex_);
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
    const bool wanted =
        rule != CheckpointRule::kIfDue || policy.IsDue(observed, environment_.clock->Now());
    if (!unchanged && wanted) cut = state->index->MakeCut();
  }
  // Flush the store first, because an index checkpoint that is ahead of the store is unusable.
  VECTRON_RETURN_IF_ERROR(state->store->database().Flush());
  const LogIndex last(state->checkpoint_applied);
  if (cut != nullptr) {
    VECTRON_RETURN_IF_ERROR(state->checkpoints.Write(*state->index, *cut, applied,
                                                     options_.checkpoint_bytes_per_second_max));
    policy.SetCheckpoint(observed, environment_.clock->Now());
  } else if (unchanged && applied > last) {
    VECTRON_RETURN_IF_ERROR(state->checkpoints.Advance(last, applied));
    policy.AdvanceCheckpoint(environment_.clock->Now());
  } else {
    return OkStatus();
  }
  state->checkpoint_applied.store(applied.value(), std::memory_order_release);
  return OkStatus();
}

void Shard::Tick() {
  const std::shared_ptr<ShardState> state = states_.Shared();
  const TimePoint now = environment_.clock->Now();
  if (!state->CorruptionStatus().ok()) return;
  const Status store_error = state->store->database().BackgroundError();
  if (ReasonOf(store_error) == Reason::kCorruption) {
    state->RecordIfCorrupt(store_error).IgnoreError();  // detected by a RocksDB compaction
    return;
  }
  if (!store_error.ok()) {
    // RocksDB resumes by itself after the out-of-space errors that it recognizes. This covers the
    // other cases. Resume logs the outcome.
    background_.Start([state] { state->store->database().Resume().IgnoreError(); },
                      environment_.background);
    return;
  }
  if (state->checkpoint_policy.IsDue(state->index->Observe(), now)) StartFlush();
}

Garbage Shard::garbage() const {
  const std::shared_ptr<ShardState> state = states_.Shared();
  MutexLock lock(state->hash_mutex);
  return state->published_garbage;
}

StatusOr<Shard::ScrubProgress> Shard::Scrub(uint64_t bytes_max) {
  const std::shared_ptr<ShardState> state = states_.Shared();
  VECTRON_RETURN_IF_ERROR(state->CorruptionStatus());
  const storage::Database& database = state->store->database();
  if (state->scrub == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(state->scrub, storage::FileScrub::Begin(database));
  }
  const auto progress = state->scrub->Step(bytes_max);
  if (!progress.ok()) return state->RecordIfCorrupt(progress.status());
  if (progress->is_last) state->scrub.reset();
  return ScrubProgress{progress->read_bytes, progress->is_last};
}

Status Shard::Close() {
  background_.Stop();
  VECTRON_RETURN_IF_ERROR(CorruptionStatus());
  return Checkpoint(CheckpointRule::kIfChanged);
}

StatusOr<LogIndex> Shard::SaveSnapshot(const std::string& dir) {
  const std::shared_ptr<ShardState> state = states_.Shared();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable());
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  // Flush without the lock first, so that Apply is blocked only for the remainder.
  VECTRON_RETURN_IF_ERROR(state->store->database().Flush());
  PointIndex::CutPtr cut;
  LogIndex applied;
  {
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(state->failure);
    applied = state->applied();
    cut = state->index->MakeCut();
    VECTRON_RETURN_IF_ERROR(state->store->database().Checkpoint(dir + "/store"));
  }
  VECTRON_RETURN_IF_ERROR(
      WriteFileAtomically(dir + kIndexBytesFile, std::to_string(Stats().index_bytes)));
  IndexCheckpoints checkpoints(dir + "/index");
  VECTRON_RETURN_IF_ERROR(
      checkpoints.Write(*state->index, *cut, applied, options_.checkpoint_bytes_per_second_max));
  return applied;
}

}  // namespace vectron::shard
