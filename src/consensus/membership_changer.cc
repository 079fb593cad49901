#include "consensus/membership_changer.h"

#include <fmt/format.h>

#include <utility>

#include "consensus/request_timeout.h"

namespace vectron::consensus {

Status MembershipChanger::CheckCanBegin(const Membership& target,
                                        LogIndex expected_membership_index) const {
  VECTRON_RETURN_IF_ERROR(CheckChange(target, expected_membership_index));
  if (change_.has_value() && !change_->waiter->completed()) {
    return MakeError(Reason::kUnavailable, "another membership change is in progress");
  }
  return OkStatus();
}

void MembershipChanger::Begin(Membership target, LogIndex expected_membership_index,
                              WaiterPtr<LogIndex> waiter, TimePoint now) {
  change_ =
      Request{std::move(target), expected_membership_index, std::move(waiter), now, {}, {}, false};
}

Status MembershipChanger::CheckChange(const Membership& target,
                                      LogIndex expected_membership_index) const {
  if (expected_membership_index != LogIndex() &&
      expected_membership_index != history_->latest_index()) {
    return MakeError(Reason::kStaleEpoch,
                     "the membership has changed since the request was created");
  }
  for (const ReplicaId voter : target.voters) {
    if (node_->membership().HasReplica(voter)) continue;
    return InvalidArgument(fmt::format(
        "replica {} must be added as a learner before it can become a voter", voter.value()));
  }
  return OkStatus();
}

Status MembershipChanger::ProposeIfReady() {
  if (!change_.has_value() || change_->index != LogIndex()) return OkStatus();
  const RawNode::Status status = node_->GetStatus();
  if (!status.is_leader()) {
    change_->waiter->Complete(peers_->NotLeaderError(status));
    change_.reset();
    return OkStatus();
  }
  // Another change may have been applied since this one was requested.
  if (const Status validation = CheckChange(change_->target, change_->expected_membership_index);
      !validation.ok()) {
    change_->waiter->Complete(validation);
    change_.reset();
    return OkStatus();
  }
  if (!peers_->HaveCaughtUp(change_->target.voters)) return OkStatus();  // The next call retries.
  const Status proposed = node_->ProposeMembership(change_->target);
  if (proposed.ok()) {
    change_->index = node_->GetStatus().last_index;
    change_->term = status.term;
  } else if (ReasonOf(proposed) == Reason::kInvalidArgument) {
    // The membership already matches the target.
    change_->waiter->Complete(replica_->applied());
    change_.reset();
  } else {
    return proposed;  // Another change is in progress. The next call retries.
  }
  return OkStatus();
}

void MembershipChanger::OnChangeApplied(LogIndex index, Term term) {
  if (!change_.has_value() || change_->index == LogIndex()) return;
  // Another leader may have overwritten the entry.
  if (index == change_->index && term != change_->term) {
    change_->waiter->Complete(MakeError(
        Reason::kUnavailable,
        "the leader changed before the membership change was committed; it was not applied"));
    change_.reset();
    return;
  }
  change_->applied = change_->applied || index == change_->index;
  if (change_->applied && !node_->GetStatus().is_joint) {
    change_->waiter->Complete(index);
    change_.reset();
  }
}

void MembershipChanger::OnApplied(LogIndex applied) {
  if (change_.has_value() && change_->index != LogIndex() && !change_->applied &&
      change_->index <= applied) {
    // An entry that is not a membership change was applied at the request's index. Term 0 never
    // matches the request's term, so this call fails the request.
    OnChangeApplied(change_->index, Term());
  }
}

void MembershipChanger::OnSnapshotRestored(LogIndex index) {
  if (change_.has_value() && change_->index != LogIndex() && change_->index <= index) {
    change_->waiter->Complete(MakeError(
        Reason::kOutcomeUnknown, "the membership change's log entry was replaced by a snapshot"));
    change_.reset();
  }
}

void MembershipChanger::Abort(const Status& error) {
  if (change_.has_value()) {
    change_->waiter->Complete(change_->index == LogIndex()
                                  ? error
                                  : MakeError(Reason::kOutcomeUnknown, "the group stopped"));
    change_.reset();
  }
}

void MembershipChanger::Expire(TimePoint now) {
  if (change_.has_value() &&
      RequestTimedOut(change_->started_at, change_->waiter->deadline(), now)) {
    if (change_->index == LogIndex()) {
      change_->waiter->Complete(
          MakeError(Reason::kUnavailable,
                    peers_->HaveCaughtUp(change_->target.voters)
                        ? "the membership cannot be changed now"
                        : "a replica in the new voter set is unreachable or has not caught up"));
    } else {
      change_->waiter->Complete(
          MakeError(Reason::kOutcomeUnknown, "timed out; the change may still be applied"));
    }
    // Drop the request even if its entry was appended, because the outcome may stay unknown
    // indefinitely. If a new leader discarded the entry, this replica finds out only when it
    // applies another entry at the same index.
    change_.reset();
  }
}

}  // namespace vectron::consensus
