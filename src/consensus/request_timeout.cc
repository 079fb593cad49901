#include "consensus/request_timeout.h"

#include <chrono>

namespace vectron::consensus {
namespace {

// Maximum time that a request without a deadline waits for a leader.
constexpr std::chrono::seconds kDefaultLeaderWaitTimeout{5};

}  // namespace

bool RequestTimedOut(TimePoint since, Deadline deadline, TimePoint now) {
  return deadline == kNoDeadline ? since + kDefaultLeaderWaitTimeout <= now : deadline <= now;
}

bool LeaderWaitExpired(const RawNode& node, Duration election_timeout_max, TimePoint since,
                       Deadline deadline, TimePoint now) {
  if (RequestTimedOut(since, deadline, now)) return true;
  if (now - since <= election_timeout_max) return false;
  // An election would have finished by now, so this replica may be partitioned from the leader.
  // Stop waiting, unless it is the leader or the only voter.
  const RawNode::Status status = node.GetStatus();
  return !status.is_leader() && !status.is_sole_voter;
}

}  // namespace vectron::consensus
