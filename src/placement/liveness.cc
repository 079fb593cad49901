#include "placement/liveness.h"

#include <algorithm>

namespace vectron::placement {
namespace {

bool HasSameState(const cluster::ReplicaReport& a, const cluster::ReplicaReport& b) {
  return a.shard == b.shard && a.replica == b.replica && a.is_leader == b.is_leader &&
         a.term == b.term && a.conf_version == b.conf_version &&
         a.failure.empty() == b.failure.empty() && a.is_warm == b.is_warm &&
         a.is_filled == b.is_filled && a.feed.has_caught_up == b.feed.has_caught_up;
}

const cluster::ReplicaReport* FindReport(const std::vector<cluster::ReplicaReport>& reports,
                                         ShardId shard, ReplicaId replica) {
  auto report = std::lower_bound(reports.begin(), reports.end(), shard,
                                 [](const auto& r, ShardId id) { return r.shard < id; });
  // A node may report two replicas of the same shard: a new one, and an old one being deleted.
  for (; report != reports.end() && report->shard == shard; ++report) {
    if (report->replica == replica) return &*report;
  }
  return nullptr;
}

}  // namespace

void Liveness::Reset(TimePoint now) {
  leader_since_ = now;
  entries_.clear();
}

void Liveness::OnPause(Duration duration) {
  leader_since_ += duration;
  for (auto& [node, entry] : entries_) {
    entry.last_contact += duration;
    entry.alive_since += duration;
    for (auto& [replica, since] : entry.failing) since += duration;
  }
}

void Liveness::OnRegister(NodeId node, TimePoint now) {
  // The node restarted, so its earlier reports are obsolete.
  entries_[node] = Entry{now};
}

bool Liveness::OnHeartbeat(const cluster::HeartbeatRequest& request, TimePoint now) {
  bool has_updates = !IsAlive(request.node, now);
  const auto [it, is_first] = entries_.try_emplace(request.node);
  Entry& entry = it->second;
  if (is_first || has_updates) entry.alive_since = now;
  entry.last_contact = now;
  entry.has_resource_alarm = request.has_resource_alarm;
  entry.resources = request.resources;
  if (request.resources.is_short_of_memory()) entry.short_of_memory_at = now;
  entry.map_version = request.map_version;
  std::vector<cluster::ReplicaReport> replicas = request.replicas;
  std::sort(replicas.begin(), replicas.end(),
            [](const auto& a, const auto& b) { return a.shard < b.shard; });
  has_updates |= !std::equal(replicas.begin(), replicas.end(), entry.replicas.begin(),
                             entry.replicas.end(), HasSameState);
  entry.previous_replicas = std::exchange(entry.replicas, std::move(replicas));
  std::map<std::pair<ShardId, ReplicaId>, TimePoint> failing;
  for (const cluster::ReplicaReport& report : entry.replicas) {
    if (report.failure.empty()) continue;
    const std::pair key(report.shard, report.replica);
    const auto before = entry.failing.find(key);
    failing[key] = before == entry.failing.end() ? now : before->second;
  }
  entry.failing = std::move(failing);
  entry.destroyed.clear();
  // A tombstone marks a removed replica, and `request.destroyed` lists those whose data the node
  // has deleted. Ignore entries for replicas on other nodes.
  for (const cluster::Tombstone& tombstone : request.destroyed) {
    if (tombstone.node == request.node) entry.destroyed.push_back(tombstone);
  }
  return has_updates || !entry.destroyed.empty();
}

bool Liveness::WasShortOfMemory(NodeId node, TimePoint now) const {
  const auto entry = entries_.find(node);
  return entry != entries_.end() && entry->second.short_of_memory_at.has_value() &&
         now - *entry->second.short_of_memory_at < std::chrono::minutes(1);
}

Duration Liveness::TimeSinceContact(NodeId node, TimePoint now) const {
  const auto entry = entries_.find(node);
  return now - (entry == entries_.end() ? leader_since_ : entry->second.last_contact);
}

std::optional<TimePoint> Liveness::LastContact(NodeId node) const {
  const auto entry = entries_.find(node);
  if (entry == entries_.end()) return std::nullopt;
  return entry->second.last_contact;
}

bool Liveness::IsStable(NodeId node, TimePoint now) const {
  const auto entry = entries_.find(node);
  return entry != entries_.end() && IsAlive(node, now) &&
         now - entry->second.alive_since > alive_timeout_;
}

const std::vector<cluster::ReplicaReport>& Liveness::Replicas(NodeId node) const {
  static const std::vector<cluster::ReplicaReport> none;
  const auto entry = entries_.find(node);
  return entry == entries_.end() ? none : entry->second.replicas;
}

const cluster::ReplicaReport* Liveness::ReportOf(ShardId shard,
                                                 const cluster::ShardReplica& replica) const {
  return FindReport(Replicas(replica.node), shard, replica.replica);
}

const cluster::ReplicaReport* Liveness::PreviousReportOf(
    ShardId shard, const cluster::ShardReplica& replica) const {
  const auto entry = entries_.find(replica.node);
  if (entry == entries_.end()) return nullptr;
  return FindReport(entry->second.previous_replicas, shard, replica.replica);
}

Duration Liveness::FailureDuration(ShardId shard, const cluster::ShardReplica& replica,
                                   TimePoint now) const {
  const auto entry = entries_.find(replica.node);
  if (entry == entries_.end()) return Duration::zero();
  const auto since = entry->second.failing.find({shard, replica.replica});
  return since == entry->second.failing.end() ? Duration::zero() : now - since->second;
}

bool Liveness::HasResourceAlarm(NodeId node) const {
  const auto entry = entries_.find(node);
  return entry != entries_.end() && entry->second.has_resource_alarm;
}

cluster::NodeResources Liveness::ResourcesOf(NodeId node) const {
  const auto entry = entries_.find(node);
  return entry == entries_.end() ? cluster::NodeResources() : entry->second.resources;
}

uint64_t Liveness::MapVersion(NodeId node) const {
  const auto entry = entries_.find(node);
  return entry == entries_.end() ? 0 : entry->second.map_version;
}

std::vector<cluster::Tombstone> Liveness::DestroyedReplicas() const {
  std::vector<cluster::Tombstone> destroyed;
  for (const auto& [node, entry] : entries_) {
    destroyed.insert(destroyed.end(), entry.destroyed.begin(), entry.destroyed.end());
  }
  return destroyed;
}

bool Liveness::HasLeader(const cluster::ShardInfo& shard, TimePoint now) const {
  return std::any_of(shard.replicas.begin(), shard.replicas.end(), [&](const auto& replica) {
    if (!IsAlive(replica.node, now)) return false;
    const cluster::ReplicaReport* report = ReportOf(shard.id, replica);
    return report != nullptr && report->is_leader;
  });
}

}  // namespace vectron::placement
