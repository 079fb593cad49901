#pragma once

#include <cstdint>

#include "consensus/host.h"

namespace vectron::consensus {

// Tracks whether a replica is hibernated. As in TiKV, an idle Raft group hibernates: it stops
// ticking and sending heartbeats. This class counts ticks to decide when a group may hibernate, and
// when a replica without a leader must wake its peers. The caller sends the messages.
//
// Invariants:
// - is_removal_reported() is true only while the replica is hibernated. Waking clears it.
// - Every call to Wake restarts the idle period, even if the replica was already awake.
//
// Not thread-safe. `options` must outlive this object.
class Hibernation {
 public:
  explicit Hibernation(const HostOptions* options) : options_(options) {}

  bool hibernated() const { return hibernated_; }
  // True if a peer reported that this replica was removed from the group, although the local log
  // does not contain that membership change.
  bool is_removal_reported() const { return is_removal_reported_; }

  void Hibernate() { hibernated_ = true; }
  // Records that a peer reported this replica's removal, and hibernates.
  void OnRemovalReported();
  // Records activity. Returns true if the replica was hibernated.
  bool Wake();

  // Adds a tick to the idle period, or restarts the period if `is_busy`. Returns true if the group
  // has been idle for long enough to hibernate.
  bool CountIdleTick(bool is_busy);

  // Counts a tick without a leader. Returns true if it is time to send wake-up messages.
  bool CountLeaderlessTick();
  void OnLeaderKnown() { leaderless_ticks_ = 0; }
  // Returns true if there has been no leader for longer than the maximum election timeout.
  bool HasBeenLeaderlessTooLong() const;

 private:
  const HostOptions* const options_;

  bool hibernated_ = false;
  bool is_removal_reported_ = false;
  int idle_ticks_ = 0;
  int64_t leaderless_ticks_ = 0;
  int64_t next_wake_ticks_ = 0;  // Value of leaderless_ticks_ at which to send the next wake-up.
};

}  // namespace vectron::consensus
