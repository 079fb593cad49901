#pragma once

#include <cstddef>
#include <optional>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "consensus/failure_detector.h"
#include "consensus/group_peers.h"
#include "consensus/raw_node.h"

namespace vectron::consensus {

// Adjusts the election timing of the Raft core (raft-rs). Campaigns before the election timeout if
// the group is known to have no leader. Extends the core's timeouts while a network link to or from
// the leader is congested.
//
// Invariants:
// - Early campaigns stop once there is a leader, or once `election_max` (the maximum election
//   timeout) has passed since the call to CampaignSoon.
// - Delays depend only on the group, its replicas and the time, so simulations are repeatable.
//
// Not thread-safe. `node`, `peers` and `detector` must outlive the timer.
class ElectionTimer {
 public:
  ElectionTimer(GroupId group, ReplicaId self, RawNode* node, const GroupPeers* peers,
                const FailureDetector* detector, Duration election_max, size_t heartbeat_ticks)
      : group_(group),
        self_(self),
        node_(node),
        peers_(peers),
        detector_(detector),
        election_max_(election_max),
        heartbeat_ticks_(heartbeat_ticks) {}

  // Returns how long this replica waits before it campaigns, after the leader's node, `lost`, has
  // failed. The delay is longer if `is_behind`: this replica lags in applying committed entries.
  Duration FailoverDelay(NodeId lost, bool is_behind) const;

  // The next three methods start a campaign if one is due, and return the core's error, if any.
  //
  // Schedules a campaign after `delay`, to be retried until there is a leader or the regular
  // election timeout takes over.
  Status CampaignSoon(Duration delay, TimePoint now);
  // Call after applying a membership change. The core refuses to campaign while such a change is
  // unapplied, so if a campaign is scheduled, this method makes it due immediately.
  Status OnMembershipApplied(TimePoint now);
  // Call after every tick of the core.
  Status CampaignIfDue(TimePoint now);

  // Call once per tick interval. Ticks the core, but skips some ticks during congestion.
  Status Tick();

 private:
  bool IsCongested() const;

  const GroupId group_;
  const ReplicaId self_;
  RawNode* const node_;
  const GroupPeers* const peers_;
  const FailureDetector* const detector_;
  const Duration election_max_;
  const size_t heartbeat_ticks_;

  std::optional<TimePoint> campaign_at_;  // Empty if no campaign is scheduled.
  TimePoint campaign_until_;
  Term campaign_term_;    // Term seen at the last campaign check.
  Duration vote_wait_{};  // How long to wait for votes in a new term before campaigning again.
  size_t congested_ticks_ = 0;
};

}  // namespace vectron::consensus
