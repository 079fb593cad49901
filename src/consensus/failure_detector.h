#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/memory_levels.h"
#include "base/mutex.h"
#include "consensus/host.h"

namespace vectron::consensus {

// Node-level failure detector shared by all Raft groups. An idle group hibernates and exchanges no
// heartbeats, so it cannot detect a failed leader by itself. The detector pings peers that have
// sent nothing recently. After too many ticks without a message, a peer is unreachable until its
// next message arrives. The detector also tracks the memory and disk pressure that peers report.
//
// Only peers that vote in a group together with this host take part in its failovers. The others
// are *distant*: they are pinged ten times less often, so that read replicas cost little.
//
// The link to a peer counts as congested for a few seconds after it carries part of a large message
// or delivers a message late. Queueing and TCP retransmissions can stall such a link for longer
// than an election timeout. While the link is congested, all timeouts for that peer are therefore
// multiplied by kCongestionFactor. A host (the Raft runtime of one node) that detects or expects
// congestion notifies the peer.
//
// Thread-safe. Timeouts are counted in ticks, not in elapsed time. A process that was paused
// therefore handles its backlog of messages before it marks any peer unreachable.
class FailureDetector {
 public:
  // Probe messages exchanged between hosts.
  static constexpr std::string_view kPing = "?";
  static constexpr std::string_view kPong = "!";
  // Notifies the peer that the link between the two hosts is congested.
  static constexpr std::string_view kCongested = "c";
  static constexpr int kCongestionFactor = 4;

  struct Options {
    Duration interval;  // Time between ticks.
    // A peer is unreachable after more than this many ticks without a message.
    int missed_ticks_max = 6;
  };
  struct Changes {
    std::vector<NodeId> to_ping;
    std::vector<NodeId> unreachable;  // Peers that became unreachable in this tick.
    std::vector<NodeId> congested;    // Peers to send kCongested to.
  };

  explicit FailureDetector(const Options& options) : options_(options) {}

  // Sets the peers to monitor, of which some are `distant`, and discards the state of all others.
  void Watch(const std::set<NodeId>& peers, const std::set<NodeId>& distant = {});
  bool Watches(NodeId peer) const {
    MutexLock lock(mutex_);
    return peers_.contains(peer);
  }

  // Records a message from `peer`. Returns true if the peer was unreachable.
  bool OnMessageReceived(NodeId peer);
  // Call when part of a large message arrives from `peer`. The next tick marks the link congested.
  void OnPartialMessage(NodeId peer);
  // Call before sending `peer` a large message. Marks the link congested. The caller must also send
  // kCongested to `peer`.
  void ExpectCongestion(NodeId peer);
  // Returns true if the link to or from `peer` is congested, and the peer is still reachable.
  bool IsCongested(NodeId peer) const;
  // Marks `peer` unreachable because its connection broke. Returns false if it already was.
  bool OnDisconnected(NodeId peer, TimePoint now);

  // Call frequently. Does nothing until Options::interval has elapsed since the last tick.
  Changes Tick(TimePoint now);
  // Returns when the next tick is due, or TimePoint::max() if no peers are watched.
  TimePoint NextTick() const;

  bool IsUnreachable(NodeId peer) const;
  // Returns the unreachable peers and the time at which each was detected.
  std::map<NodeId, TimePoint> UnreachableSince() const;

  // A host under memory pressure repeatedly sends this message to its fellow voters. The pressure
  // expires when the messages stop, so a lost message or a dead peer cannot block writes forever.
  static std::string PressureMessage(MemoryPressure pressure) {
    return {'m', static_cast<char>(pressure)};
  }
  // Every host repeatedly reports how much more memory it can use for new data
  // (MemoryGovernor::GrowthBytesLeft). Expires like PressureMessage.
  static std::string MemoryLeftMessage(uint64_t bytes) { return "g" + std::to_string(bytes); }
  // Sent before those two while a host has no memory left, but expects to free some. Expires like
  // PressureMessage.
  static constexpr std::string_view kFreeingMemory = "f";
  // Sent while a host's free disk space is below the configured minimum, so that it rejects new
  // data. Expires like PressureMessage.
  static constexpr std::string_view kDiskFull = "d";
  // Sent instead of kDiskFull while the host has no space even to append to its Raft log.
  static constexpr std::string_view kDiskExhausted = "D";
  // Sent while a write to the host's log hangs. Expires like PressureMessage.
  static constexpr std::string_view kDiskStalled = "s";
  // Records a message about memory, disk or congestion. Ignores other messages.
  void OnStatusMessage(NodeId peer, std::string_view message);
  MemoryPressure PressureOf(NodeId peer) const;
  // Returns false if `peer` has recently reported that it lacks the memory to add `bytes`.
  bool HasMemoryFor(NodeId peer, uint64_t bytes) const;
  bool IsFreeingMemory(NodeId peer) const;
  // Records whether this host's own disk is stalled. Pass the host's node id if it is, or else 0.
  void SetLocalDiskStalled(NodeId self);
  // Checks whether disk faults keep `members` from forming a quorum for a write of kind `use`. A
  // voter does not count toward the quorum if its disk is full or stalled, if it is unreachable, or
  // if it is the node `unusable` (0 for none). If there is no quorum, returns DISK_FULL if a
  // voter's disk is full, or else UNAVAILABLE if one is stalled. Returns OK in all other cases.
  Status CheckDiskQuorum(const std::vector<Member>& members, DiskSpaceUse use,
                         NodeId unusable) const;
  // If this returns false, CheckDiskQuorum succeeds.
  bool HasAnyDiskFault() const;
  // Returns the peers that are not distant. Only they need the reports on memory and disk.
  std::vector<NodeId> FellowVoters() const;

 private:
  struct Peer {
    bool is_distant = false;
    int missed_ticks = 0;  // Negative until the next message of a distant peer is expected.
    bool is_unreachable = false;
    TimePoint unreachable_since;
    MemoryPressure pressure = MemoryPressure::kNormal;
    int pressure_ticks = 0;   // Ticks until `pressure` expires.
    int disk_full_ticks = 0;  // Ticks until the last kDiskFull expires.
    bool is_disk_exhausted = false;
    int disk_stalled_ticks = 0;   // Ticks until the last kDiskStalled expires.
    int congested_ticks = 0;      // Ticks until the link no longer counts as congested.
    bool saw_congestion = false;  // This host observed congestion since the last tick.
    uint64_t memory_left_bytes = 0;
    int memory_left_ticks = 0;  // Ticks until `memory_left_bytes` expires.
    int freeing_ticks = 0;      // Ticks until the last kFreeingMemory expires.
  };

  // How long a link counts as congested: twice the failure timeout that applies to such a link.
  int CongestedTicks() const { return 2 * kCongestionFactor * options_.missed_ticks_max; }

  const Options options_;
  mutable Mutex mutex_;
  std::map<NodeId, Peer> peers_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_tick_ ABSL_GUARDED_BY(mutex_);
  NodeId stalled_self_ ABSL_GUARDED_BY(mutex_);  // See SetLocalDiskStalled.
};

}  // namespace vectron::consensus
