#include "consensus/failure_detector.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::consensus {

void FailureDetector::Watch(const std::set<NodeId>& peers) {
  MutexLock lock(mutex_);
  std::erase_if(peers_, [&](const auto& peer) { return !peers.contains(peer.first); });
  for (const NodeId peer : peers) peers_.try_emplace(peer);
}

bool FailureDetector::OnMessageReceived(NodeId peer) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return false;
  it->second.missed_ticks = 0;
  return std::exchange(it->second.is_unreachable, false);
}

void FailureDetector::OnPartialMessage(NodeId peer) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it != peers_.end()) it->second.bulk_ticks = options_.missed_ticks_max;
}

bool FailureDetector::IsSendingBulk(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it != peers_.end() && it->second.bulk_ticks > 0;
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
    if (peer.bulk_ticks > 0) --peer.bulk_ticks;
    // Do not ping a peer that has sent a message since the last tick.
    if (++peer.missed_ticks > 1) changes.to_ping.push_back(id);
    if (peer.missed_ticks > options_.missed_ticks_max &&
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

void FailureDetector::OnPressureMessage(NodeId peer, std::string_view message) {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  if (it == peers_.end()) return;
  const int lifetime_ticks = 3 * options_.missed_ticks_max;
  if (message == kDiskFull || message == kDiskExhausted) {
    it->second.disk_full_ticks = lifetime_ticks;
    it->second.is_disk_exhausted = message == kDiskExhausted;
  }
  for (const MemoryPressure pressure : {MemoryPressure::kFull, MemoryPressure::kCritical}) {
    if (message != PressureMessage(pressure)) continue;
    it->second.pressure = pressure;
    it->second.pressure_ticks = lifetime_ticks;
  }
}

Status FailureDetector::CheckDiskQuorum(const std::vector<Member>& members, DiskSpaceUse use,
                                        NodeId unusable) const {
  int margin = 0;  // Usable voters minus unusable voters.
  std::optional<NodeId> full;
  MutexLock lock(mutex_);
  for (const Member& member : members) {
    if (member.learner) continue;
    const auto it = peers_.find(member.node);
    const Peer peer = it == peers_.end() ? Peer() : it->second;
    const bool is_full =
        peer.disk_full_ticks > 0 && (use == DiskSpaceUse::kGrowth || peer.is_disk_exhausted);
    if (is_full) full = member.node;
    margin += is_full || peer.is_unreachable || member.node == unusable ? -1 : 1;
  }
  if (margin > 0 || !full.has_value()) return OkStatus();
  return MakeError(
      Reason::kDiskFull,
      fmt::format("the disk of node {} is full, and there is no quorum without it", full->value()));
}

bool FailureDetector::HasAnyFullDisk() const {
  MutexLock lock(mutex_);
  return std::any_of(peers_.begin(), peers_.end(),
                     [](const auto& peer) { return peer.second.disk_full_ticks > 0; });
}

MemoryPressure FailureDetector::PressureOf(NodeId peer) const {
  MutexLock lock(mutex_);
  const auto it = peers_.find(peer);
  return it == peers_.end() ? MemoryPressure::kNormal : it->second.pressure;
}

std::vector<NodeId> FailureDetector::Watched() const {
  std::vector<NodeId> watched;
  MutexLock lock(mutex_);
  for (const auto& [id, peer] : peers_) watched.push_back(id);
  return watched;
}

}  // namespace vectron::consensus
