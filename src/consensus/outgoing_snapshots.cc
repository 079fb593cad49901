#include "consensus/outgoing_snapshots.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

// A saved snapshot is made available to the Raft core (RawNode), which can then send it to
// followers. It is deleted after it has been unused for this long. The log cannot be truncated past
// the snapshot's index, so the shorter timeout applies when the log is large. If a follower still
// needs a snapshot after the deletion, the core requests a new one after the next heartbeat.
constexpr std::chrono::seconds kSnapshotIdleTimeout{10};
constexpr std::chrono::seconds kSnapshotIdleTimeoutWithLargeLog{1};

constexpr std::chrono::milliseconds kSnapshotBackoffMin{100};
constexpr std::chrono::seconds kSnapshotBackoffMax{10};

}  // namespace

// The first retry is immediate, because a single failure is usually a broken connection.
void OutgoingSnapshots::Backoff::OnFailure(TimePoint now) {
  end = now + next_delay;
  next_delay = std::clamp<Duration>(2 * next_delay, kSnapshotBackoffMin, kSnapshotBackoffMax);
}

void OutgoingSnapshots::BeginSave(SnapshotDirectories::DirectoryPtr directory, LogIndex applied) {
  saved_ = SavedSnapshot{std::move(directory), applied, false};
}

void OutgoingSnapshots::OnSaved(const StatusOr<LogIndex>& index) {
  if (!index.ok()) {
    VECTRON_LOG_WARN("group {}: failed to save a snapshot: {}", group_.value(),
                     std::string(index.status().message()));
    saved_.reset();
    save_backoff_.OnFailure(clock_->Now());
    return;
  }
  save_backoff_ = Backoff();
  saved_->index = *index;
  saved_->is_complete = true;
}

// The snapshot's index may be higher than the core's applied index. Making it available requires
// the membership at its index, which is known only after the core's applied index has reached it.
Status OutgoingSnapshots::MakeAvailableIfReady() {
  if (!saved_.has_value() || !saved_->is_complete || saved_->index > node_->GetStatus().applied) {
    return OkStatus();
  }
  const SavedSnapshot saved = *std::exchange(saved_, std::nullopt);
  const Membership* const membership = history_->At(saved.index);
  if (membership == nullptr) return OkStatus();
  VECTRON_RETURN_IF_ERROR(node_->SetAvailableSnapshot(saved.index, *membership));
  // An earlier snapshot may still be in flight. Its transfers keep its directory alive.
  available_ = AvailableSnapshot{saved.directory, saved.index, clock_->Now()};
  return OkStatus();
}

SnapshotDirectories::DirectoryPtr OutgoingSnapshots::BeginSend(ReplicaId to, LogIndex index) {
  // The available snapshot may have changed since the core created the message.
  if (!available_.has_value() || available_->index != index) return nullptr;
  available_->last_used = clock_->Now();
  const auto backoff = send_backoffs_.find(to);
  if (backoff != send_backoffs_.end() && clock_->Now() < backoff->second.end) return nullptr;
  sending_[to] = index;
  return available_->directory;
}

Status OutgoingSnapshots::OnSent(ReplicaId to, const Status& status, TimePoint now) {
  sending_.erase(to);
  if (status.ok()) {
    send_backoffs_.erase(to);
  } else {
    send_backoffs_[to].OnFailure(now);
    VECTRON_LOG_WARN("group {}: failed to send a snapshot: {}", group_.value(),
                     std::string(status.message()));
  }
  // Restart the idle timeout, so that a failed transfer can be resumed from the same snapshot.
  if (available_.has_value()) available_->last_used = now;
  if (status.ok() && sending_.empty()) DiscardAvailable();
  return node_->ReportSnapshot(to, status.ok());
}

void OutgoingSnapshots::DiscardIfIdle(bool is_log_large, TimePoint now) {
  const Duration idle_max = is_log_large ? kSnapshotIdleTimeoutWithLargeLog : kSnapshotIdleTimeout;
  if (available_->last_used + idle_max <= now) DiscardAvailable();
}

void OutgoingSnapshots::DiscardAvailable() {
  node_->ClearAvailableSnapshot();
  available_.reset();
}

void OutgoingSnapshots::Clear() {
  saved_.reset();
  available_.reset();
}

LogIndex OutgoingSnapshots::LimitTruncation(LogIndex truncate_index) const {
  if (saved_.has_value()) truncate_index = std::min(truncate_index, saved_->index);
  if (available_.has_value()) truncate_index = std::min(truncate_index, available_->index);
  for (const auto& [replica, index] : sending_) truncate_index = std::min(truncate_index, index);
  return truncate_index;
}

}  // namespace vectron::consensus
