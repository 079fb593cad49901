#pragma once

#include "base/clock.h"
#include "consensus/raw_node.h"

namespace vectron::consensus {

// Returns true if a request that arrived at `since` has reached its deadline, or a default timeout
// if it has no deadline.
bool RequestTimedOut(TimePoint since, Deadline deadline, TimePoint now);

// Returns true if a queued request should stop waiting for a leader: it has timed out, or it
// has waited for more than `election_timeout_max` on a replica that is neither leader nor sole
// voter.
bool LeaderWaitExpired(const RawNode& node, Duration election_timeout_max, TimePoint since,
                       Deadline deadline, TimePoint now);

}  // namespace vectron::consensus
