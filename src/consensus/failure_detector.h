#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/memory_limit.h"
#include "base/mutex.h"
#include "consensus/host.h"

namespace vectron::consensus {

// Node-level failure detector shared by all Raft groups. An idle group hibernates and exchanges no
// heartbeats, so it cannot detect a failed leader by itself. The detector pings peers that have
// sent nothing recently. After too many ticks without a message, a peer is unreachable until its
// next message arrives. The detector also tracks the memory and disk pressure that peers report.
//
// A link is congested for a few seconds after it carried part of a large message, or after a
// message arrived late. Queueing and TCP retransmissions can stall such a link for longer than an
// election timeout, so all timeouts that concern the peer are kCongestionFactor times longer. The
// host that detects or expects congestion notifies its peer.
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

  // Sets the peers to monitor and discards the state of all others.
  void Watch(const std::set<NodeId>& peers);
  bool Watches(NodeId peer) const {
    MutexLock lock(mutex_);
    return peers_.contains(peer);
  }

  // Records a message from `peer`. Returns true if the peer was unreachable.
  bool OnMessageReceived(NodeId peer);
  // Part of a large message arrived.
  void OnPartialMessage(NodeId peer);
  // This host is about to send `peer` a large message. The caller sends kCongested.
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

  // A host under memory pressure repeatedly sends this message to its watched peers. The pressure
  // expires when the messages stop, so a lost message or a dead peer cannot block writes forever.
  static std::string PressureMessage(MemoryPressure pressure) {
    return {'m', static_cast<char>(pressure)};
  }
  // Every host repeatedly reports how much more memory it can use for new data
  // (MemoryLimit::GrowthBytesLeft). Expires like PressureMessage.
  static std::string GrowthMessage(uint64_t bytes) { return "g" + std::to_string(bytes); }
  // Sent while a host's free disk space is below its reserve. Expires like PressureMessage.
  static constexpr std::string_view kDiskFull = "d";
  // Sent instead of kDiskFull while the host cannot write its log at all.
  static constexpr std::string_view kDiskExhausted = "D";
  // Sent while a write to the host's log hangs. Expires like PressureMessage.
  static constexpr std::string_view kDiskStalled = "s";
  // Records a message about memory, disk or congestion. Ignores other messages.
  void OnStatusMessage(NodeId peer, std::string_view message);
  MemoryPressure PressureOf(NodeId peer) const;
  // Returns false if `peer` has recently reported that it lacks the memory to add `bytes`.
  bool CanGrow(NodeId peer, uint64_t bytes) const;
  // Pass this host's node id while its own disk is stalled, and 0 otherwise.
  void SetLocalDiskStalled(NodeId self);
  // Returns DISK_FULL if `members` cannot form a quorum for `use` without a peer whose disk is
  // full, or UNAVAILABLE if they cannot without a node whose disk is stalled. Unreachable peers and
  // `unusable` (0 for none) do not count toward the quorum.
  Status CheckDiskQuorum(const std::vector<Member>& members, DiskSpaceUse use,
                         NodeId unusable) const;
  // If this returns false, CheckDiskQuorum succeeds.
  bool HasAnyDiskFault() const;
  std::vector<NodeId> Watched() const;

 private:
  struct Peer {
    int missed_ticks = 0;
    bool is_unreachable = false;
    TimePoint unreachable_since;
    MemoryPressure pressure = MemoryPressure::kNormal;
    int pressure_ticks = 0;   // Ticks until `pressure` expires.
    int disk_full_ticks = 0;  // Ticks until the last kDiskFull expires.
    bool is_disk_exhausted = false;
    int disk_stalled_ticks = 0;   // Ticks until the last kDiskStalled expires.
    int congested_ticks = 0;      // Ticks until the link no longer counts as congested.
    bool saw_congestion = false;  // This host observed congestion since the last tick.
    uint64_t growth_bytes_left = 0;
    int growth_ticks = 0;  // Ticks until `growth_bytes_left` expires.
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
