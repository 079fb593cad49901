#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"
#include "common/memory_limit.h"
#include "common/mutex.h"
#include "consensus/host.h"

namespace vectron::consensus {

// Knows which other processes are silent, for all groups at once: a group that sleeps sends
// nothing, and would not notice that its leader is gone. A peer that was not heard of lately is
// asked for an answer; after so many questions without one it is silent, until it is heard again.
//
// Thread-safe. Time is counted in calls of Tick: whoever was paused itself hears first what piled
// up meanwhile.
class PeerMonitor {
 public:
  // What hosts send each other for it.
  static constexpr std::string_view kQuestion = "?";
  static constexpr std::string_view kAnswer = "!";

  struct Options {
    Duration interval;          // between ticks
    int unheard_ticks_max = 6;  // then it is silent
  };
  struct Changes {
    std::vector<NodeId> to_ask;
    std::vector<NodeId> silent;  // since now
  };

  explicit PeerMonitor(const Options& options) : options_(options) {}

  // Those that groups have replicas on; others are forgotten.
  void Watch(const std::set<NodeId>& peers);
  bool Watches(NodeId peer) const {
    MutexLock lock(mutex_);
    return peers_.contains(peer);
  }

  // Something arrived from `peer`. True if it was silent before.
  bool OnHeard(NodeId peer);
  // Part of a large message arrived. IsSendingBulk is then true for a few ticks.
  void OnPartialMessage(NodeId peer);
  bool IsSendingBulk(NodeId peer) const;
  // Its connection broke: silent at once. False if it was already.
  bool OnLost(NodeId peer, TimePoint now);

  // To be called often; nothing but at intervals.
  Changes Tick(TimePoint now);
  // When the next call of Tick has something to do; the end of time if nobody is watched.
  TimePoint NextTick() const;

  bool IsSilent(NodeId peer) const;
  // Those that are, and since when it is known.
  std::map<NodeId, TimePoint> Silent() const;

  // A host under memory pressure keeps sending this message to all that it watches. The pressure
  // expires when the messages stop, so a lost message or a dead peer cannot block writes for good.
  static std::string PressureMessage(MemoryPressure pressure) {
    return {'m', static_cast<char>(pressure)};
  }
  // Sent and expired in the same way while a host's disk is below its reserve.
  static constexpr std::string_view kDiskFull = "d";
  // The same while its log cannot be written at all.
  static constexpr std::string_view kDiskExhausted = "D";
  // Ignores other messages.
  void OnPressureMessage(NodeId peer, std::string_view message);
  MemoryPressure PressureOf(NodeId peer) const;
  // DISK_FULL if `members` have no quorum for `use` without a peer whose disk is full. Silent peers
  // do not count, nor does `unusable`, which may be 0.
  Status CheckDiskQuorum(const std::vector<Member>& members, RoomUse use, NodeId unusable) const;
  bool HasAnyFullDisk() const;
  std::vector<NodeId> Watched() const;

 private:
  struct Peer {
    int unheard_ticks = 0;
    bool is_silent = false;
    TimePoint silent_since;
    MemoryPressure pressure = MemoryPressure::kNormal;
    int pressure_ticks = 0;   // until `pressure` expires
    int disk_full_ticks = 0;  // until its last kDiskFull expires
    bool is_disk_exhausted = false;
    int bulk_ticks = 0;  // until its last OnPartialMessage expires
  };

  const Options options_;
  mutable Mutex mutex_;
  std::map<NodeId, Peer> peers_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_tick_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::consensus
