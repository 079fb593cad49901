#include "consensus/snapshot_restorer.h"

#include <utility>

#include "base/check.h"
#include "base/coverage_mark.h"

namespace vectron::consensus {
namespace {

// Returns the term of the entry at `index`, or 0 if it is outside the log.
Term TermAt(const GroupLogState& log, LogIndex index) {
  if (index < log.truncated_index || index > log.last_index) return Term();
  Term term = log.truncated_term;
  for (const TermRun& run : log.term_runs) {
    if (run.first <= index) term = run.term;
  }
  return term;
}

}  // namespace

void SnapshotRestorer::ResolvePendingSnapshot(GroupId group, LogIndex applied, GroupLogState* log,
                                              LogBatch* batch) {
  if (!log->pending_snapshot.has_value()) return;
  const PendingSnapshot pending = *log->pending_snapshot;
  log->pending_snapshot.reset();
  // The state machine does not contain the snapshot, so the restore never happened.
  if (applied < pending.index) return;
  // Keep the log if it is truncated past the snapshot index, or if its term at that index matches
  // the snapshot's term. Otherwise the log is too short or ends in uncommitted entries that
  // conflict with the snapshot, so reset it to start after the snapshot.
  if (log->truncated_index > pending.index || TermAt(*log, pending.index) == pending.term) return;
  log->truncated_index = log->last_index = pending.index;
  log->truncated_term = pending.term;
  log->term_runs.clear();
  log->conf_changes.clear();
  log->membership = pending.membership;
  log->membership_index = pending.index;
  log->hard_state.commit = pending.index;
  batch->InstallSnapshot(group, pending);
  batch->SetHardState(group, log->hard_state);
  batch->RequireSync();
}

void SnapshotRestorer::DiscardIncoming() {
  if (!incoming_dir_.empty()) dirs_->Remove(std::exchange(incoming_dir_, {}));
}

Status SnapshotRestorer::Begin(RawNode::Ready* ready, const Membership& membership,
                               const HardState& written, RoundContext* round) {
  Restore restoring;
  restoring.number = ready->number;
  restoring.snapshot = ready->snapshot;
  restoring.snapshot.membership = EncodeLocalMembership({membership, replica_->self()});
  restoring.messages = std::move(ready->messages_after_persist);
  restoring.dir = std::exchange(incoming_dir_, {});
  restoring.hard_state = ready->has_hard_state ? ready->hard_state : written;
  if (restoring.dir.empty()) {
    return Internal("the raft core accepted a snapshot that has no files");
  }
  // Persist the term and vote now, but keep the old commit index. The new commit index becomes
  // valid only when OnApplied resets the log to start after the snapshot.
  HardState interim_state = restoring.hard_state;
  interim_state.commit = written.commit;
  round->batch.SetHardState(group_, interim_state);
  round->batch.SetPendingSnapshot(group_, restoring.snapshot);
  round->batch.RequireSync();
  round->persists.push_back({replica_, restoring.number});
  restoring_ = std::move(restoring);
  stage_ = Stage::kRecordingPending;
  return OkStatus();
}

std::optional<SnapshotRestorer::Restore> SnapshotRestorer::OnPersisted() {
  if (stage_ == Stage::kRecordingPending) {
    stage_ = Stage::kApplying;
    ApplyTask task;
    task.last = restoring_->snapshot.index;
    task.snapshot_dir = restoring_->dir;
    applier_->Push(replica_, std::move(task));
    return std::nullopt;
  }
  VECTRON_CHECK(stage_ == Stage::kInstalling);
  return std::exchange(restoring_, std::nullopt);
}

void SnapshotRestorer::OnApplied(LogIndex applied, RoundContext* round) {
  VECTRON_CHECK(restoring_.has_value() && stage_ == Stage::kApplying);
  VECTRON_CHECK(applied == restoring_->snapshot.index);
  CoverageMark("snapshot_installed");
  stage_ = Stage::kInstalling;
  round->batch.InstallSnapshot(group_, restoring_->snapshot);
  round->batch.SetHardState(group_, restoring_->hard_state);
  round->batch.RequireSync();
  round->persists.push_back({replica_, restoring_->number});
}

}  // namespace vectron::consensus
