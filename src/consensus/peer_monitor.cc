#include "consensus/peer_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::consensus {

void PeerMonitor::Watch(const std::set<NodeId>& peers) {
  MutexLock lock(mutex_);
  std::erase_if(peers_, [&](const auto& peer) { return !peers.contains(peer.first); });
  for (const NodeId peer : peers) peers_.try_emplace(peer);
}

bool PeerMonitor::OnHeard(NodeId peer) {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  if (known == peers_.end()) return false;
  known->second.unheard_ticks = 0;
  return std::exchange(known->second.is_silent, false);
}

void PeerMonitor::OnPartialMessage(NodeId peer) {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  if (known != peers_.end()) known->second.bulk_ticks = options_.unheard_ticks_max;
}

bool PeerMonitor::IsSendingBulk(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  return known != peers_.end() && known->second.bulk_ticks > 0;
}

bool PeerMonitor::OnLost(NodeId peer, TimePoint now) {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  if (known == peers_.end()) return true;
  if (std::exchange(known->second.is_silent, true)) return false;
  known->second.silent_since = now;
  return true;
}

PeerMonitor::Changes PeerMonitor::Tick(TimePoint now) {
  Changes changes;
  MutexLock lock(mutex_);
  if (now < next_tick_) return changes;
  next_tick_ = now + options_.interval;
  for (auto& [id, peer] : peers_) {
    if (peer.pressure_ticks > 0 && --peer.pressure_ticks == 0) {
      peer.pressure = MemoryPressure::kNormal;
    }
    if (peer.disk_full_ticks > 0) --peer.disk_full_ticks;
    if (peer.bulk_ticks > 0) --peer.bulk_ticks;
    // Do not ping a peer that has sent a message since the last tick.
    if (++peer.unheard_ticks > 1) changes.to_ask.push_back(id);
    if (peer.unheard_ticks > options_.unheard_ticks_max && !std::exchange(peer.is_silent, true)) {
      peer.silent_since = now;
      changes.silent.push_back(id);
    }
  }
  return changes;
}

TimePoint PeerMonitor::NextTick() const {
  MutexLock lock(mutex_);
  return peers_.empty() ? TimePoint::max() : next_tick_;
}

bool PeerMonitor::IsSilent(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  return known != peers_.end() && known->second.is_silent;
}

std::map<NodeId, TimePoint> PeerMonitor::Silent() const {
  std::map<NodeId, TimePoint> silent;
  MutexLock lock(mutex_);
  for (const auto& [id, peer] : peers_) {
    if (peer.is_silent) silent.emplace(id, peer.silent_since);
  }
  return silent;
}

void PeerMonitor::OnPressureMessage(NodeId peer, std::string_view message) {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  if (known == peers_.end()) return;
  const int lifetime_ticks = 3 * options_.unheard_ticks_max;
  if (message == kDiskFull || message == kDiskExhausted) {
    known->second.disk_full_ticks = lifetime_ticks;
    known->second.is_disk_exhausted = message == kDiskExhausted;
  }
  for (const MemoryPressure pressure : {MemoryPressure::kFull, MemoryPressure::kCritical}) {
    if (message != PressureMessage(pressure)) continue;
    known->second.pressure = pressure;
    known->second.pressure_ticks = lifetime_ticks;
  }
}

Status PeerMonitor::CheckDiskQuorum(const std::vector<Member>& members, RoomUse use,
                                    NodeId unusable) const {
  int margin = 0;  // Usable voters minus unusable voters.
  std::optional<NodeId> full;
  MutexLock lock(mutex_);
  for (const Member& member : members) {
    if (member.learner) continue;
    const auto known = peers_.find(member.node);
    const Peer peer = known == peers_.end() ? Peer() : known->second;
    const bool is_full =
        peer.disk_full_ticks > 0 && (use == RoomUse::kGrowth || peer.is_disk_exhausted);
    if (is_full) full = member.node;
    margin += is_full || peer.is_silent || member.node == unusable ? -1 : 1;
  }
  if (margin > 0 || !full.has_value()) return OkStatus();
  return MakeError(
      Reason::kDiskFull,
      fmt::format("the disk of node {} is full, and there is no quorum without it", full->value()));
}

bool PeerMonitor::HasAnyFullDisk() const {
  MutexLock lock(mutex_);
  return std::any_of(peers_.begin(), peers_.end(),
                     [](const auto& peer) { return peer.second.disk_full_ticks > 0; });
}

MemoryPressure PeerMonitor::PressureOf(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto known = peers_.find(peer);
  return known == peers_.end() ? MemoryPressure::kNormal : known->second.pressure;
}

std::vector<NodeId> PeerMonitor::Watched() const {
  std::vector<NodeId> watched;
  MutexLock lock(mutex_);
  for (const auto& [id, peer] : peers_) watched.push_back(id);
  return watched;
}

}  // namespace vectron::consensus
