#pragma once

#include "base/clock.h"
#include "consensus/raw_node.h"

namespace vectron::consensus {

// Returns true if a request has reached its deadline. A request without a deadline times out a
// fixed time after `since`, its arrival time.
bool RequestTimedOut(TimePoint since, Deadline deadline, TimePoint now);

// Returns true if a queued request should stop waiting for a leader, for either of two reasons:
// - The request has timed out.
// - The request has waited longer than `election_timeout_max`, and `node` is neither the leader nor
//   the only voter. Such a node may be partitioned from the leader.
bool LeaderWaitExpired(const RawNode& node, Duration election_timeout_max, TimePoint since,
                       Deadline deadline, TimePoint now);

}  // namespace vectron::consensus
