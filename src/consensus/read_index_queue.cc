#include "consensus/read_index_queue.h"

#include <algorithm>
#include <utility>

#include "consensus/coding.h"
#include "consensus/request_timeout.h"

namespace vectron::consensus {
namespace {

// Read index requests are retried after this many heartbeat intervals without a response.
constexpr int kReadRetryHeartbeats = 2;

}  // namespace

void ReadIndexQueue::Add(WaiterPtr<LogIndex> waiter, TimePoint now) {
  queued_.push_back({std::move(waiter), now});
}

bool ReadIndexQueue::HasUnconfirmedSince(TimePoint time) const {
  const auto has_old = [time](const std::vector<QueuedRead>& reads) {
    return std::any_of(reads.begin(), reads.end(),
                       [time](const QueuedRead& read) { return read.since <= time; });
  };
  return has_old(queued_) ||
         std::any_of(in_flight_.begin(), in_flight_.end(),
                     [&](const auto& batch) { return has_old(batch.second.reads); });
}

Status ReadIndexQueue::RequestReadIndex(TimePoint now) {
  if (queued_.empty()) return OkStatus();
  // Batch all waiting reads into one request, because each request costs at least a round trip
  // (Raft thesis section 6.4).
  //
  // The context identifies the request and must be unique. Otherwise, a response to an older
  // request could supply a stale read index. `incarnation_` changes when the process restarts. A
  // Raft group can also restart within a process, which resets `next_request_`, so the context
  // includes the time as well.
  std::string context;
  PutFixed64(replica_->self().value(), &context);
  PutFixed64(incarnation_, &context);
  PutFixed64(static_cast<uint64_t>(now.time_since_epoch().count()), &context);
  PutFixed64(next_request_, &context);
  // Fails if there is no leader, or if the leader has not committed an entry in its term yet.
  VECTRON_RETURN_IF_ERROR(node_->ReadIndex(context));
  ++next_request_;
  in_flight_[context] = {std::exchange(queued_, {}), now};
  return OkStatus();
}

void ReadIndexQueue::OnReadState(const RawNode::ReadState& state) {
  const auto it = in_flight_.find(state.context);
  if (it == in_flight_.end()) return;
  last_read_index_ = std::max(last_read_index_, state.index);
  for (QueuedRead& read : it->second.reads) {
    replica_->WaitApplied(state.index, read.waiter);
    if (!read.waiter->completed()) awaiting_apply_.push_back(std::move(read.waiter));
  }
  in_flight_.erase(it);
}

void ReadIndexQueue::Reject(const Status& error) {
  RetryAll();
  for (const QueuedRead& read : std::exchange(queued_, {})) read.waiter->Complete(error);
  for (const auto& waiter : std::exchange(awaiting_apply_, {})) waiter->Complete(error);
}

// Requeues read index requests that timed out. Raft does not report a lost request or response.
void ReadIndexQueue::RequeueTimedOut(TimePoint now) {
  for (auto it = in_flight_.begin(); it != in_flight_.end();) {
    if (it->second.issued + kReadRetryHeartbeats * options_->heartbeat > now) {
      ++it;
      continue;
    }
    for (QueuedRead& read : it->second.reads) queued_.push_back(std::move(read));
    it = in_flight_.erase(it);
  }
}

void ReadIndexQueue::Expire(TimePoint now) {
  RequeueTimedOut(now);
  std::erase_if(awaiting_apply_, [](const auto& waiter) { return waiter->completed(); });
  // Call GetStatus only if reads are queued. Expire must be cheap, because it is also called for
  // every hibernated (idle) Raft group.
  const bool leaderless = !queued_.empty() && node_->GetStatus().leader == ReplicaId();
  std::erase_if(queued_, [&](const QueuedRead& read) {
    const Deadline deadline = read.waiter->deadline();
    if (!LeaderWaitExpired(*node_, options_->election_max, read.since, deadline, now)) return false;
    const bool is_past_deadline = deadline <= now;
    read.waiter->Complete(
        MakeError(is_past_deadline ? Reason::kDeadlineExceeded : Reason::kUnavailable,
                  leaderless ? "the group has no leader" : "the group's leader is not responding"));
    return true;
  });
}

}  // namespace vectron::consensus
