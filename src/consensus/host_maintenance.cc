#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>

#include "base/logging.h"
#include "consensus/host_impl.h"

// Periodic host maintenance: disk space, failure detection, memory pressure and metrics.

namespace vectron::consensus {
namespace {

constexpr std::chrono::milliseconds kDiskCheckInterval{100};
// If the log stays blocked this long, releasing the ballast did not help.
constexpr std::chrono::seconds kDiskExhaustedAfter{2};
constexpr std::chrono::seconds kRefreshInterval{1};

bool IsDue(std::atomic<int64_t>* next_ns, TimePoint now, Duration interval) {
  const int64_t now_ns = now.time_since_epoch().count();
  int64_t next = next_ns->load(std::memory_order_relaxed);
  return now_ns >= next && next_ns->compare_exchange_strong(next, now_ns + interval.count());
}

}  // namespace

void HostImpl::RunMaintenance() {
  CheckDisk();
  RefreshPeersAndMetrics();
  PingPeers();
  AnnounceMemoryPressure();
}

void HostImpl::CheckDisk() {
  if (!IsDue(&next_disk_check_ns_, environment_.clock->Now(), kDiskCheckInterval)) return;
  const auto space = file_system_->GetSpace(options_.dir);
  if (!space.ok()) return;  // A failing disk will also surface as write errors.
  const bool changed = disk_space_.Update(space->free_bytes);
  if (log_writer_->disk_full()) {
    running_ballast_.Release();
  } else if (space->free_bytes >= disk_space_.resume_floor_bytes()) {
    running_ballast_.Allocate();
    start_ballast_.Allocate();
  }
  log_blocked_checks_ = log_writer_->disk_full() ? log_blocked_checks_ + 1 : 0;
  if (environment_.transport != nullptr && !CheckDiskSpace(DiskSpaceUse::kGrowth).ok()) {
    const bool is_exhausted =
        log_blocked_checks_.load() * kDiskCheckInterval >= kDiskExhaustedAfter;
    const std::string message(is_exhausted ? FailureDetector::kDiskExhausted
                                           : FailureDetector::kDiskFull);
    for (const NodeId peer : peers_.Watched()) {
      environment_.transport->Send(peer, {{kHostGroup, message, /*is_urgent=*/true}});
    }
  }
  if (!changed) return;
  const Status growth = disk_space_.Check(DiskSpaceUse::kGrowth);
  if (growth.ok()) {
    VECTRON_LOG_INFO("{}: disk space is available again, accepting writes", options_.dir);
  } else {
    VECTRON_LOG_ERROR("raft log: {}", std::string(growth.message()));
  }
}

void HostImpl::PingPeers() {
  if (environment_.transport == nullptr) return;
  const FailureDetector::Changes changes = peers_.Tick(environment_.clock->Now());
  for (const NodeId peer : changes.to_ping) {
    environment_.transport->Send(
        peer, {{kHostGroup, std::string(FailureDetector::kPing), /*is_urgent=*/true}});
  }
  for (const NodeId peer : changes.unreachable) {
    for (const auto& worker : workers_) worker->PostPeerLost(peer);
  }
}

void HostImpl::AnnounceMemoryPressure() {
  if (environment_.transport == nullptr || environment_.memory == nullptr ||
      !IsDue(&next_memory_check_ns_, environment_.clock->Now(), options_.heartbeat / 2)) {
    return;
  }
  const MemoryPressure pressure = environment_.memory->Pressure();
  if (pressure == MemoryPressure::kNormal) return;
  for (const NodeId peer : peers_.Watched()) {
    environment_.transport->Send(
        peer, {{kHostGroup, FailureDetector::PressureMessage(pressure), /*is_urgent=*/true}});
  }
}

void HostImpl::RefreshPeersAndMetrics() {
  if (!IsDue(&next_refresh_ns_, environment_.clock->Now(), kRefreshInterval)) return;
  std::vector<std::shared_ptr<Replica>> replicas;
  {
    MutexLock lock(mutex_);
    for (const auto& [id, replica] : replicas_) replicas.push_back(replica);
  }
  std::set<NodeId> peers;
  int leaders = 0;
  uint64_t lag = 0;
  for (const auto& replica : replicas) {
    const GroupStatus status = replica->GetStatus();
    for (const Member& member : status.members) peers.insert(member.node);
    leaders += status.is_leader ? 1 : 0;
    if (status.committed > status.applied) {
      lag = std::max(lag, status.committed.value() - status.applied.value());
    }
  }
  peers.erase(options_.self);
  peers.erase(NodeId());
  peers_.Watch(peers);
  if (groups_gauge_ == nullptr) return;
  groups_gauge_->Set(static_cast<double>(replicas.size()));
  leaders_gauge_->Set(leaders);
  lag_gauge_->Set(static_cast<double>(lag));
  inflight_bytes_->Set(static_cast<double>(inflight_.Get()));
  log_bytes_gauge_->Set(static_cast<double>(log_->disk_bytes()));
}

void HostImpl::RegisterMetrics(MetricsRegistry* metrics) {
  if (metrics == nullptr) return;
  const auto counter = [&](const char* name, const char* help) {
    return &prometheus::BuildCounter().Name(name).Help(help).Register(*metrics).Add({});
  };
  const auto gauge = [&](const char* name, const char* help) {
    return &prometheus::BuildGauge().Name(name).Help(help).Register(*metrics).Add({});
  };
  proposals_ = counter("vectron_raft_proposals_total", "Proposals accepted");
  rejected_ = counter("vectron_raft_proposals_refused_total",
                      "Proposals rejected for lack of memory or disk space");
  inflight_bytes_ = gauge("vectron_raft_inflight_bytes", "Bytes of in-flight proposals");
  groups_gauge_ = gauge("vectron_raft_groups", "Raft groups running on this node");
  leaders_gauge_ = gauge("vectron_raft_leaders", "Raft groups led by this node");
  lag_gauge_ = gauge("vectron_raft_apply_lag_entries",
                     "Largest number of committed but unapplied entries in any group");
  log_bytes_gauge_ = gauge("vectron_log_bytes", "Size of the raft log on disk");
}

}  // namespace vectron::consensus
