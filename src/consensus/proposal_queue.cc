#include "consensus/proposal_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "consensus/applier.h"
#include "consensus/request_timeout.h"

namespace vectron::consensus {
namespace {

// Limits on one batch of proposals appended to the log.
constexpr size_t kBatchBytesMax = 32 << 20;
constexpr size_t kBatchProposalsMax = 1024;

}  // namespace

void ProposalQueue::Add(Proposal proposal, WaiterPtr<ProposalResult> waiter, TimePoint now) {
  queued_.push_back(
      {EncodeSession(proposal.session), std::move(proposal.command), std::move(waiter), now});
}

void ProposalQueue::DropCompleted() {
  while (!queued_.empty() && queued_.front().waiter->completed()) queued_.pop_front();
}

std::vector<ProposalQueue::QueuedProposal> ProposalQueue::TakeBatch() {
  std::vector<QueuedProposal> batch;
  size_t bytes = 0;
  while (!queued_.empty() && batch.size() < kBatchProposalsMax) {
    QueuedProposal& next = queued_.front();
    if (!batch.empty() && bytes + next.command.size() > kBatchBytesMax) break;
    bytes += next.command.size();
    if (!next.waiter->completed()) batch.push_back(std::move(next));
    queued_.pop_front();
  }
  return batch;
}

void ProposalQueue::OnAppended(std::vector<QueuedProposal> batch, LogIndex last, Term term) {
  LogIndex index(last.value() - batch.size());
  for (QueuedProposal& proposal : batch) {
    index = Next(index);
    // Keep `appended_` sorted by index. It may already hold higher indexes: proposals that this
    // replica appended as the leader of an earlier term, and whose entries another leader then
    // overwrote. Those proposals stay until their indexes are applied, which reveals their outcome.
    const auto pos =
        std::upper_bound(appended_.begin(), appended_.end(), index,
                         [](LogIndex i, const AppendedProposal& other) { return i < other.index; });
    appended_.insert(pos, {index, term, std::move(proposal.waiter)});
  }
}

void ProposalQueue::Requeue(std::vector<QueuedProposal> batch) {
  for (; !batch.empty(); batch.pop_back()) queued_.push_front(std::move(batch.back()));
}

std::vector<AppendedProposal> ProposalQueue::AppendedBetween(LogIndex first, LogIndex last) const {
  std::vector<AppendedProposal> proposals;
  for (const AppendedProposal& proposal : appended_) {
    if (proposal.index > last) break;
    if (proposal.index >= first) proposals.push_back(proposal);
  }
  return proposals;
}

void ProposalQueue::OnApplied(LogIndex applied) {
  while (!appended_.empty() && appended_.front().index <= applied) appended_.pop_front();
}

void ProposalQueue::OnSnapshotRestored(LogIndex index) {
  // The snapshot does not reveal the outcome of the proposals that it covers.
  while (!appended_.empty() && appended_.front().index <= index) {
    appended_.front().waiter->Complete(
        MakeError(Reason::kOutcomeUnknown, "the write's log entry was replaced by a snapshot"));
    appended_.pop_front();
  }
}

void ProposalQueue::RejectQueued(const Status& error) {
  for (QueuedProposal& proposal : queued_) proposal.waiter->Complete(error);
  queued_.clear();
}

void ProposalQueue::AbandonAfter(LogIndex index, const Status& error) {
  for (; !appended_.empty() && appended_.back().index > index; appended_.pop_back()) {
    appended_.back().waiter->Complete(MakeError(
        Reason::kOutcomeUnknown,
        fmt::format("the write may or may not be applied: {}", std::string(error.message()))));
  }
}

void ProposalQueue::Expire(TimePoint now) {
  for (const QueuedProposal& proposal : queued_) {
    const Deadline deadline = proposal.waiter->deadline();
    if (LeaderWaitExpired(*node_, election_timeout_max_, proposal.queued_at, deadline, now)) {
      proposal.waiter->Complete(
          MakeError(Reason::kUnavailable, "the group has no leader; the write was not applied"));
    }
  }
  std::erase_if(appended_, [&](const AppendedProposal& proposal) {
    if (proposal.waiter->deadline() > now) return false;
    proposal.waiter->Complete(MakeError(
        Reason::kOutcomeUnknown, "the write was not applied in time; it may still be applied",
        {{"log_index", std::to_string(proposal.index.value())}}));
    return true;
  });
}

}  // namespace vectron::consensus
