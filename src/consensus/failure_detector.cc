#include "consensus/failure_detector.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

namespace vectron::consensus {
namespace {

// A gap of this many ticks between two messages from a peer indicates congestion. An idle peer
// causes no such gap, because it is pinged after two ticks without a message, and it responds.
constexpr int kLateTicks = 4;
// A distant peer may be silent for this many more ticks.
constexpr int kDistantTicks = 18;

}  // namespace

void FailureDetector::Watch(const std::set<NodeId>& peers, const std::set<NodeId>& distant) {
  MutexLock lock(mutex_);
  std::erase_if(peers_, [&](const auto& peer) { return !peers.contains(peer.first); });
  for (const NodeId id : peers) {
    Peer& peer = peers_[id];
    peer.is_distant = distant.contains(id);
    if (!peer.is_distant) peer.missed_ticks = std::max(peer.missed_ticks, 0);
  }
}

bool FailureDetector::OnMessageReceived(NodeId peer) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return false;
  Peer& state = it->second;
  if (state.missed_ticks >= kLateTicks && !state.is_unreachable) state.saw_congestion = true;
  state.missed_ticks = state.is_distant ? -kDistantTicks : 0;
  return std::exchange(state.is_unreachable, false);
}

void FailureDetector::OnPartialMessage(NodeId peer) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it != peers_.end()) it->second.saw_congestion = true;
}

void FailureDetector::ExpectCongestion(NodeId peer) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it != peers_.end()) it->second.congested_ticks = CongestedTicks();
}

bool FailureDetector::IsCongested(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it != peers_.end() && it->second.congested_ticks > 0 && !it->second.is_unreachable;
}

bool FailureDetector::OnDisconnected(NodeId peer, TimePoint now) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return true;
  if (std::exchange(it->second.is_unreachable, true)) return false;
  it->second.unreachable_since = now;
  return true;
}

FailureDetector::Changes FailureDetector::Tick(TimePoint now) {
  Changes changes;
  MutexLock lock(mutex_);
  if (now < next_tick_) return changes;
  next_tick_ = now + options_.interval;
  for (auto& [id, peer] : peers_) {
    if (peer.pressure_ticks > 0 && --peer.pressure_ticks == 0) {
      peer.pressure = MemoryPressure::kNormal;
    }
    if (peer.disk_full_ticks > 0) --peer.disk_full_ticks;
    if (peer.memory_left_ticks > 0) --peer.memory_left_ticks;
    if (peer.freeing_ticks > 0) --peer.freeing_ticks;
    if (peer.disk_stalled_ticks > 0) --peer.disk_stalled_ticks;
    if (peer.congested_ticks > 0) --peer.congested_ticks;
    if (std::exchange(peer.saw_congestion, false)) {
      peer.congested_ticks = CongestedTicks();
      changes.congested.push_back(id);
    }
    const int factor = peer.congested_ticks > 0 ? kCongestionFactor : 1;
    // Do not ping a peer that has sent a message since the last tick.
    if (++peer.missed_ticks > 1) changes.to_ping.push_back(id);
    if (peer.missed_ticks > factor * options_.missed_ticks_max &&
        !std::exchange(peer.is_unreachable, true)) {
      peer.unreachable_since = now;
      changes.unreachable.push_back(id);
    }
  }
  return changes;
}

TimePoint FailureDetector::NextTick() const {
  MutexLock lock(mutex_);
  return peers_.empty() ? TimePoint::max() : next_tick_;
}

bool FailureDetector::IsUnreachable(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it != peers_.end() && it->second.is_unreachable;
}

std::map<NodeId, TimePoint> FailureDetector::UnreachableSince() const {
  std::map<NodeId, TimePoint> unreachable;
  MutexLock lock(mutex_);
  for (const auto& [id, peer] : peers_) {
    if (peer.is_unreachable) unreachable.emplace(id, peer.unreachable_since);
  }
  return unreachable;
}

void FailureDetector::OnStatusMessage(NodeId peer, std::string_view message) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return;
  const int lifetime_ticks = 3 * options_.missed_ticks_max;
  if (message == kCongested) it->second.congested_ticks = CongestedTicks();
  if (message == kDiskStalled) it->second.disk_stalled_ticks = lifetime_ticks;
  // It outlasts the reports that it qualifies, which may arrive a tick later.
  if (message == kFreeingMemory) it->second.freeing_ticks = lifetime_ticks + 1;
  // With kDiskFull, the peer is low on space. With kDiskExhausted, it cannot even write its log.
  if (message == kDiskFull || message == kDiskExhausted) {
    it->second.disk_full_ticks = lifetime_ticks;
    it->second.is_disk_exhausted = message == kDiskExhausted;
  }
  if (message.starts_with('g')) {  // See MemoryLeftMessage.
    const char* const end = message.data() + message.size();
    const auto parsed = std::from_chars(message.data() + 1, end, it->second.memory_left_bytes);
    if (parsed.ec == std::errc()) it->second.memory_left_ticks = lifetime_ticks;
  }
  for (const MemoryPressure pressure : {MemoryPressure::kFull, MemoryPressure::kCritical}) {
    if (message != PressureMessage(pressure)) continue;
    it->second.pressure = pressure;
    it->second.pressure_ticks = lifetime_ticks;
  }
}

void FailureDetector::SetLocalDiskStalled(NodeId self) {
  MutexLock lock(mutex_);
  stalled_self_ = self;
}

Status FailureDetector::CheckDiskQuorum(const std::vector<Member>& members, DiskSpaceUse use,
                                        NodeId unusable) const {
  int margin = 0;  // Usable voters minus unusable voters.
  NodeId full;
  NodeId stalled;
  MutexLock lock(mutex_);
  for (const Member& member : members) {
    if (member.learner) continue;
    const auto it = peers_.find(member.node);
    const Peer peer = it == peers_.end() ? Peer() : it->second;
    const bool is_full =
        peer.disk_full_ticks > 0 && (use == DiskSpaceUse::kAddData || peer.is_disk_exhausted);
    const bool is_stalled =
        peer.disk_stalled_ticks > 0 || (stalled_self_ != NodeId() && member.node == stalled_self_);
    if (is_full) full = member.node;
    if (is_stalled) stalled = member.node;
    margin += is_full || is_stalled || peer.is_unreachable || member.node == unusable ? -1 : 1;
  }
  const bool has_full = full != NodeId();
  if (margin > 0 || (!has_full && stalled == NodeId())) return OkStatus();
  return MakeError(has_full ? Reason::kDiskFull : Reason::kUnavailable,
                   fmt::format("the disk of node {} is {}, and there is no quorum without it",
                               (has_full ? full : stalled).value(), has_full ? "full" : "stalled"));
}

bool FailureDetector::HasAnyDiskFault() const {
  MutexLock lock(mutex_);
  return stalled_self_ != NodeId() ||
         std::any_of(peers_.begin(), peers_.end(), [](const auto& peer) {
           return peer.second.disk_full_ticks > 0 || peer.second.disk_stalled_ticks > 0;
         });
}

MemoryPressure FailureDetector::PressureOf(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it == peers_.end() ? MemoryPressure::kNormal : it->second.pressure;
}

bool FailureDetector::HasMemoryFor(NodeId peer, uint64_t bytes) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return true;
  const Peer& peer_state = it->second;
  return peer_state.pressure == MemoryPressure::kNormal &&
         (peer_state.memory_left_ticks == 0 || bytes < peer_state.memory_left_bytes);
}

bool FailureDetector::IsFreeingMemory(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it != peers_.end() && it->second.freeing_ticks > 0;
}

std::vector<NodeId> FailureDetector::FellowVoters() const {
  std::vector<NodeId> voters;
  MutexLock lock(mutex_);
  for (const auto& [id, peer] : peers_) {
    if (!peer.is_distant) voters.push_back(id);
  }
  return voters;
}

}  // namespace vectron::consensus
