#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"
#include "consensus/group_peers.h"
#include "consensus/group_services.h"
#include "consensus/outgoing_snapshots.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"

namespace vectron::consensus {

// Keeps a group's log within its share of the node's total log size limit. Decides how far the log
// can be truncated, and requests a state machine flush when that would allow more truncation. The
// caller performs the truncation.
//
// A group is *quiet* while it is hibernated and has had no new entry for a while, as after a load.
// It then flushes and gives up all entries that no replica needs, even though it is within its
// limit. If a few writes follow a load, the group is never quiet, but it has *slowed*: its log is
// large and has hardly grown for a while. It then does the same with the entries before that time.
//
// Invariants:
// - The truncation point never exceeds the state machine's durable index or the Raft core's
//   applied index.
// - Unless the disk is full, the truncation point never exceeds the index of a snapshot that is
//   being sent to a follower.
// - The index set by RequestTruncation never decreases.
//
// Not thread-safe. The constructor's arguments must outlive it.
class LogTruncator {
 public:
  struct Plan {
    // Empty if no entry can be removed, or if the log is too small to be worth truncating.
    std::optional<LogIndex> truncate_to;
    // The log's size and the state machine's durable index when the plan was made.
    uint64_t bytes = 0;
    uint64_t entries = 0;
    LogIndex durable;
  };

  LogTruncator(const RawNode* node, const Replica* replica, const GroupServices* services,
               const GroupPeers* peers, const OutgoingSnapshots* outgoing)
      : node_(node),
        replica_(replica),
        services_(services),
        peers_(peers),
        outgoing_snapshots_(outgoing) {}

  // Allows truncation up to `index` even if an unreachable or paused follower will then need a
  // snapshot. Entries that an active follower needs are still retained. See
  // Host::RequestLogTruncation.
  void RequestTruncation(LogIndex index) {
    requested_truncation_index_ = std::max(requested_truncation_index_, index);
  }
  // Returns true if the log exceeds the maximum size that a leader retains for a lagging follower.
  bool ExceedsRetentionLimit() const;

  // Call before MakePlan.
  void ObserveActivity(bool is_hibernated, TimePoint now);
  // Returns nullopt if the log is empty.
  std::optional<Plan> MakePlan() const;
  // Requests a flush if the log in `plan` is too large and a flush would let it shrink.
  void RequestFlushIfNeeded(const Plan& plan, TimePoint now);

 private:
  // The log at the start of a period in which it has not been truncated.
  struct LogSample {
    TimePoint time;
    LogIndex first_index;
    LogIndex last_index;
    uint64_t bytes = 0;
  };

  uint64_t LogBytesLimit() const;
  bool AreAllPeersReachable() const;
  uint64_t FollowerRetainedEntries(uint64_t entries, uint64_t bytes) const;
  // `entries` and `bytes` give the size of the log, which must not be empty.
  LogIndex TruncationPoint(const RawNode::Status& status, LogIndex durable, uint64_t entries,
                           uint64_t bytes) const;

  const RawNode* const node_;
  const Replica* const replica_;
  const GroupServices* const services_;
  const GroupPeers* const peers_;
  const OutgoingSnapshots* const outgoing_snapshots_;

  // Entries up to this index are retained only for replicas that are actively catching up.
  LogIndex requested_truncation_index_;
  // Durable index and time of the last flush request.
  std::optional<std::pair<LogIndex, TimePoint>> last_flush_request_;
  // The last index of the log, and when ObserveActivity first saw it.
  LogIndex last_index_;
  TimePoint last_index_seen_at_;
  bool is_quiet_ = false;
  LogSample sample_;
  // If the group has slowed, the last index from before that. Otherwise 0.
  LogIndex slowed_after_;
};

}  // namespace vectron::consensus
