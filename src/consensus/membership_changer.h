#pragma once

#include <optional>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "consensus/group_peers.h"
#include "consensus/membership.h"
#include "consensus/membership_history.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"
#include "consensus/waiter.h"

namespace vectron::consensus {

// Carries out one membership change request on the leader (Raft thesis chapter 4). Waits until the
// new voters have caught up, proposes the change, and responds once it is applied and the group has
// left the joint configuration.
//
// Invariants:
// - There is at most one request, and it is appended to the log at most once.
// - A request is validated against the current membership immediately before it is proposed.
// - If a request fails after it was appended to the log, the error is OUTCOME_UNKNOWN. The only
//   exception is when another leader's entry was applied at the same index, which proves that the
//   request had no effect.
//
// Not thread-safe. The constructor's arguments must outlive it.
class MembershipChanger {
 public:
  MembershipChanger(RawNode* node, const Replica* replica, const GroupPeers* peers,
                    const MembershipHistory* history)
      : node_(node), replica_(replica), peers_(peers), history_(history) {}

  bool has_request() const { return change_.has_value(); }

  // Returns an error if the change is invalid or another one is in progress.
  // `expected_membership_index` is the log index of the membership that the change was computed
  // from, or 0 to skip the staleness check.
  Status CheckCanBegin(const Membership& target, LogIndex expected_membership_index) const;
  // Requires that CheckCanBegin succeeded.
  void Begin(Membership target, LogIndex expected_membership_index, WaiterPtr<LogIndex> waiter,
             TimePoint now);
  // Proposes the pending membership change if the new voters have caught up. Call it each time the
  // Raft group is processed. If the Raft library (raft-rs) rejects the proposal, returns the
  // library's error and keeps the request pending.
  Status ProposeIfReady();

  // Call when the membership change entry at `index` has been applied. `term` is the entry's term,
  // or 0 if the entry did not change the membership.
  void OnChangeApplied(LogIndex index, Term term);
  // Call after OnChangeApplied has been called for all membership changes up to `applied`.
  void OnApplied(LogIndex applied);
  void OnSnapshotRestored(LogIndex index);

  // Fails the request because the group is stopping.
  void Abort(const Status& error);
  // Fails the request if it has timed out.
  void Expire(TimePoint now);

 private:
  struct Request {
    Membership target;
    LogIndex expected_membership_index;
    WaiterPtr<LogIndex> waiter;
    TimePoint started_at;
    LogIndex index;  // Index of the change's entry, or 0 until it is proposed.
    Term term;       // Term of that entry.
    bool applied = false;
  };

  // Validates the change against the current membership.
  Status CheckChange(const Membership& target, LogIndex expected_membership_index) const;

  RawNode* const node_;
  const Replica* const replica_;
  const GroupPeers* const peers_;
  const MembershipHistory* const history_;

  std::optional<Request> change_;
};

}  // namespace vectron::consensus
