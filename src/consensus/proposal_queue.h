#pragma once

#include <deque>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "consensus/host.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"
#include "consensus/waiter.h"

namespace vectron::consensus {

// The pending proposals of one replica. A proposal is first queued, then appended to the leader's
// log, and is removed once its index is applied. The Applier responds to applied proposals.
//
// Invariants:
// - Queued proposals are in arrival order and are not in the log. If one of them fails, the caller
//   can be sure that it will never be applied.
// - Appended proposals are sorted by index. They may still commit, so this class fails them only
//   with OUTCOME_UNKNOWN. Proposals from different terms may have the same index.
//
// Not thread-safe. `node` must outlive the queue.
class ProposalQueue {
 public:
  struct QueuedProposal {
    std::string context;  // The encoded client session, used to deduplicate retries.
    std::string command;
    WaiterPtr<ProposalResult> waiter;
    TimePoint queued_at;
  };

  ProposalQueue(const RawNode* node, Duration election_timeout_max)
      : node_(node), election_timeout_max_(election_timeout_max) {}

  bool has_queued() const { return !queued_.empty(); }
  bool has_appended() const { return !appended_.empty(); }

  void Add(Proposal proposal, WaiterPtr<ProposalResult> waiter, TimePoint now);
  // Drops the proposals at the front of the queue that already have a response.
  void DropCompleted();
  // Dequeues a batch of bounded size. Pass it to OnAppended if the Raft core accepts it, or to
  // Requeue to try again later.
  std::vector<QueuedProposal> TakeBatch();
  // Records that `batch` was appended to the log in term `term`, with its last entry at `last`.
  void OnAppended(std::vector<QueuedProposal> batch, LogIndex last, Term term);
  void Requeue(std::vector<QueuedProposal> batch);

  // Returns the appended proposals with an index in [first, last].
  std::vector<AppendedProposal> AppendedBetween(LogIndex first, LogIndex last) const;
  void OnApplied(LogIndex applied);
  // Responds OUTCOME_UNKNOWN to the appended proposals up to `index`, the snapshot's last index.
  void OnSnapshotRestored(LogIndex index);

  void RejectQueued(const Status& error);
  // Responds OUTCOME_UNKNOWN to the proposals appended after `index`.
  void AbandonAfter(LogIndex index, const Status& error);
  // Fails the proposals that have timed out.
  void Expire(TimePoint now);

 private:
  const RawNode* const node_;
  const Duration election_timeout_max_;

  std::deque<QueuedProposal> queued_;
  std::deque<AppendedProposal> appended_;
};

}  // namespace vectron::consensus
