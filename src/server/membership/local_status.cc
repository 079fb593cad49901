#include "server/membership/local_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "placement/cluster_status.h"

namespace vectron::server {
namespace {

using std::chrono::duration_cast;

// The node's internal HOST:PORT, or empty if it is not in the map.
std::string AddressOf(NodeId node, const cluster::ClusterMap* map) {
  if (map == nullptr) return {};
  const auto found =
      std::find_if(map->nodes.begin(), map->nodes.end(),
                   [node](const cluster::NodeInfo& info) { return info.node == node; });
  return found == map->nodes.end() ? std::string() : found->addresses.internal;
}

std::string RecoveryAdvice(NodeId survivor, const std::vector<uint64_t>& lost) {
  return fmt::format(
      "If the placement members that are down are permanently lost, restart node {0} with "
      "`--recover-placement {0} --lost-nodes {1}`, which first shows what would be lost",
      survivor.value(), fmt::join(lost, ","));
}

}  // namespace

void LocalStatus::OnClusterMapChange(cluster::ClusterMapPtr map) {
  MutexLock lock(mutex_);
  map_ = std::move(map);
}

cluster::ClusterMapPtr LocalStatus::Map() const {
  MutexLock lock(mutex_);
  return map_;
}

StatusOr<consensus::GroupStatus> LocalStatus::LocalGroup(GroupId id) const {
  if (host_ == nullptr) return absl::NotFoundError("this process hosts no replicas");
  return host_->GetStatus(id);
}

LocalStatus::UnreachableMap LocalStatus::UnreachableNodes() const {
  UnreachableMap unreachable;
  if (host_ == nullptr) return unreachable;
  const TimePoint now = clock_.Now();
  for (const consensus::UnreachablePeer& peer : host_->UnreachablePeers()) {
    unreachable.emplace(peer.node, now - peer.since);
  }
  return unreachable;
}

std::string LocalStatus::PlacementDriverError() const {
  const cluster::ClusterMapPtr map = Map();
  return PlacementDriverError(map.get(), UnreachableNodes());
}

std::string LocalStatus::PlacementDriverError(const cluster::ClusterMap* map,
                                              const UnreachableMap& unreachable) const {
  // The placement group is the Raft group that stores the cluster metadata. If this node is in that
  // group, it knows the members from its Raft log, even before it has a cluster map.
  std::vector<NodeId> members;
  const auto group = LocalGroup(kPlacementGroup);
  if (group.ok()) {
    for (const consensus::Member& member : group->members) {
      if (!member.learner) members.push_back(member.node);
    }
  } else if (map != nullptr) {
    for (const cluster::ShardReplica& replica : map->placement.replicas) {
      if (replica.state != cluster::ReplicaState::kJoining) members.push_back(replica.node);
    }
  }
  std::string unreachable_list;
  std::vector<uint64_t> lost;
  NodeId survivor = self_;
  for (const NodeId member : members) {
    const auto found = unreachable.find(member);
    if (found == unreachable.end()) {
      if (!group.ok()) survivor = member;
      continue;
    }
    lost.push_back(member.value());
    const std::string address = AddressOf(member, map);
    unreachable_list +=
        fmt::format("{}node {}{} for {} s", unreachable_list.empty() ? "" : ", ", member.value(),
                    address.empty() ? "" : fmt::format(" ({})", address),
                    duration_cast<std::chrono::seconds>(found->second).count());
  }
  if (members.empty() || 2 * (members.size() - lost.size()) > members.size()) return {};
  return fmt::format(
      "the placement group (cluster metadata) has no quorum: {} of its {} members are unreachable: "
      "{}. Restart them with their data directories; if most nodes of the cluster have new "
      "addresses, start each node with --moved-from and all of the new addresses in --peers. {}",
      lost.size(), members.size(), unreachable_list, RecoveryAdvice(survivor, lost));
}

v1::GroupStatus LocalStatus::DescribeGroup(
    GroupId id, const std::vector<cluster::ShardReplica>& replicas,
    const std::vector<cluster::ReplicaReport>& local_replicas,
    const UnreachableMap& unreachable) const {
  v1::GroupStatus out;
  const auto local_group = LocalGroup(id);
  const auto report = std::find_if(
      local_replicas.begin(), local_replicas.end(),
      [id](const cluster::ReplicaReport& entry) { return GroupOf(entry.shard) == id; });
  if (local_group.ok()) out.set_term(local_group->term.value());
  if (local_group.ok() && local_group->leader.has_value() &&
      !unreachable.contains(local_group->leader->node)) {
    out.set_leader_node_id(local_group->leader->node.value());
  }
  size_t voters = 0;
  size_t live = 0;
  for (const cluster::ShardReplica& info : replicas) {
    v1::GroupStatus::Replica* replica = placement::FillReplicaStatus(info, out.add_replicas());
    replica->set_live(!unreachable.contains(info.node));
    if (info.node == self_ && local_group.ok()) {
      replica->set_applied_index(local_group->applied.value());
    }
    if (info.node == self_ && report != local_replicas.end()) {
      replica->set_point_count(report->stats.point_count);
      replica->set_store_bytes(report->stats.store_bytes);
    }
    if (info.state == cluster::ReplicaState::kJoining) continue;
    ++voters;
    live += replica->live() ? 1 : 0;
  }
  if (2 * live <= voters) {
    out.set_blocked_reason(fmt::format("no quorum: only {} of {} members are alive", live, voters));
  }
  return out;
}

cluster::ClusterStatus LocalStatus::Describe(
    const std::vector<cluster::ReplicaReport>& local_replicas) const {
  cluster::ClusterStatus status;
  const cluster::ClusterMapPtr map = Map();
  const UnreachableMap unreachable = UnreachableNodes();
  status.set_placement_error(PlacementDriverError(map.get(), unreachable));
  if (map == nullptr) return status;
  status.set_cluster_id(map->cluster_id);
  status.set_map_version(map->version);
  status.set_cluster_version(map->cluster_version);
  // A node notices only the loss of nodes with which it shares a Raft group.
  if (status.placement_error().empty() && host_ != nullptr && !LocalGroup(kPlacementGroup).ok()) {
    std::vector<uint64_t> members;
    for (const cluster::ShardReplica& member : map->placement.replicas) {
      if (member.node != self_) members.push_back(member.node.value());
    }
    if (!members.empty()) status.add_advice(RecoveryAdvice(self_, members) + ".");
  }
  const std::vector<cluster::ReplicaReport> no_replicas;
  for (const cluster::NodeInfo& info : map->nodes) {
    v1::WorkerStatus* node =
        placement::AddNodeStatus(info, info.node == self_ ? local_replicas : no_replicas, &status);
    const auto found = unreachable.find(info.node);
    node->set_alive(info.state != cluster::NodeState::kRemoved && found == unreachable.end());
    if (found != unreachable.end()) {
      node->set_last_heartbeat_ms_ago(
          duration_cast<std::chrono::milliseconds>(found->second).count());
    }
  }
  v1::GroupStatus* group = status.add_groups();
  *group = DescribeGroup(kPlacementGroup, map->placement.replicas, local_replicas, unreachable);
  group->mutable_epoch()->set_conf_version(map->placement.conf_version);
  group->set_replica_count(static_cast<uint32_t>(map->placement.replicas.size()));
  if (group->has_leader_node_id()) status.set_placement_leader_node_id(group->leader_node_id());
  std::vector<const cluster::CollectionInfo*> collections;
  for (const auto& [name, collection] : map->collections) collections.push_back(&collection);
  std::sort(collections.begin(), collections.end(),
            [](const auto* a, const auto* b) { return a->config.name < b->config.name; });
  for (const cluster::CollectionInfo* collection : collections) {
    for (const cluster::ShardInfo& shard : collection->shards) {
      group = status.add_groups();
      *group = DescribeGroup(GroupOf(shard.id), shard.replicas, local_replicas, unreachable);
      placement::FillShardStatus(*collection, shard, group);
      group->set_replica_count(collection->config.replication_factor);
      for (const cluster::ShardReplica& replica : shard.read_replicas) {
        placement::FillReplicaStatus(replica, group->add_read_replicas())
            ->set_live(!unreachable.contains(replica.node));
      }
    }
  }
  return status;
}

}  // namespace vectron::server
