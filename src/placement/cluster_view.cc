#include "placement/cluster_view.h"

#include <algorithm>

#include "base/check.h"

namespace vectron::placement {
namespace {

size_t CountCommonLabels(const cluster::Labels& a, const cluster::Labels& b) {
  return static_cast<size_t>(std::count_if(a.begin(), a.end(), [&](const auto& label) {
    return std::find(b.begin(), b.end(), label) != b.end();
  }));
}

}  // namespace

bool ClusterView::Group::is_changing() const {
  return std::any_of(replicas.begin(), replicas.end(),
                     [](const Replica& replica) { return !replica.is_stable_voter(); });
}

bool ClusterView::Group::is_ready_for_change() const {
  if (!leader.has_value() || leader->conf_version < conf_version) return false;
  return is_placement() || conf_version > 1 ||
         std::all_of(replicas.begin(), replicas.end(), [](const Replica& replica) {
           return replica.needs_replacement ||
                  (replica.report != nullptr && replica.report->failure.empty());
         });
}

size_t ClusterView::Group::voter_count() const {
  return static_cast<size_t>(
      std::count_if(replicas.begin(), replicas.end(), [](const Replica& replica) {
        return replica.info.state != cluster::ReplicaState::kJoining;
      }));
}

size_t ClusterView::Group::live_voter_count() const {
  return static_cast<size_t>(
      std::count_if(replicas.begin(), replicas.end(), [](const Replica& replica) {
        return replica.live && replica.info.state != cluster::ReplicaState::kJoining;
      }));
}

bool ClusterView::Group::has_quorum_after_change() const {
  int margin = 0;  // Healthy replicas minus those that need replacement, ignoring leaving ones.
  for (const Replica& replica : replicas) {
    if (!replica.is_leaving()) margin += replica.needs_replacement ? -1 : 1;
  }
  return margin > 0;
}

ClusterView::ClusterView(const Catalog& catalog, const Liveness& liveness, TimePoint now,
                         const PlacementLeadership& leadership, const ClusterViewOptions& options)
    : catalog_(&catalog) {
  AddNodes(liveness, now, leadership.node, options);
  AddPlacementGroup(leadership, liveness, now, options);
  for (const auto& [name, collection] : catalog.collections) {
    for (const cluster::ShardInfo& shard : collection.shards) {
      AddShard(collection, shard, liveness, now, options);
    }
  }
  for (const cluster::Tombstone& tombstone : liveness.DestroyedReplicas()) {
    if (catalog.tombstones.contains(tombstone)) destroyed_.push_back(tombstone);
  }
}

void ClusterView::AddNodes(const Liveness& liveness, TimePoint now, NodeId self,
                           const ClusterViewOptions& options) {
  nodes_.reserve(catalog_->nodes.size());
  for (const auto& [id, info] : catalog_->nodes) {
    Node& node = nodes_.emplace_back();
    node.info = &info;
    const bool removed = info.state == cluster::NodeState::kRemoved;
    node.alive = !removed && (id == self || liveness.IsAlive(id, now));
    node.confirmed_alive = node.alive && (id == self || liveness.LastContact(id).has_value());
    node.stable = !removed && liveness.IsStable(id, now);
    node.has_resource_alarm = node.alive && liveness.HasResourceAlarm(id);
    node.dead =
        removed || (id != self && liveness.TimeSinceContact(id, now) > options.repair_after);
  }
  shared_labels_.resize(nodes_.size() * nodes_.size());
  for (size_t a = 0; a < nodes_.size(); ++a) {
    for (size_t b = 0; b < a; ++b) {
      const size_t count = CountCommonLabels(nodes_[a].info->labels, nodes_[b].info->labels);
      shared_labels_[a * nodes_.size() + b] = count;
      shared_labels_[b * nodes_.size() + a] = count;
    }
  }
}

ClusterView::Replica& ClusterView::AddReplica(const cluster::ShardReplica& info,
                                              const Liveness& liveness, TimePoint now,
                                              const ClusterViewOptions& options,
                                              Group* group) const {
  // A member of the placement group is reported under that group's id, and only if it has failed.
  const ShardId shard(group->group.value());
  Replica& replica = group->replicas.emplace_back();
  replica.info = info;
  replica.node = IndexOf(info.node);
  const Node& node = nodes_[replica.node];
  replica.report = liveness.ReportOf(shard, info);
  replica.previous_report = liveness.PreviousReportOf(shard, info);
  const bool failed = replica.report != nullptr && !replica.report->failure.empty();
  replica.live = node.alive && !failed;
  replica.needs_replacement = node.dead || (failed && liveness.FailureDuration(shard, info, now) >=
                                                          options.replace_failed_after);
  return replica;
}

void ClusterView::AddPlacementGroup(const PlacementLeadership& leadership, const Liveness& liveness,
                                    TimePoint now, const ClusterViewOptions& options) {
  Group& group = groups_.emplace_back();
  group.group = kPlacementGroup;
  group.conf_version = catalog_->placement.conf_version;
  group.target_size =
      catalog_->placement_size == 0 ? kPlacementSizeDefault : catalog_->placement_size;
  for (const cluster::ShardReplica& info : catalog_->placement.replicas) {
    const Replica& replica = AddReplica(info, liveness, now, options, &group);
    if (info.node == leadership.node && !replica.is_leaving()) {
      group.leader = Leader{group.replicas.size() - 1, leadership.term, leadership.conf_version,
                            leadership.applied};
    }
  }
}

void ClusterView::AddShard(const cluster::CollectionInfo& collection,
                           const cluster::ShardInfo& shard, const Liveness& liveness, TimePoint now,
                           const ClusterViewOptions& options) {
  Group& group = groups_.emplace_back();
  group.group = GroupOf(shard.id);
  group.collection = &collection;
  group.shard = &shard;
  group.conf_version = shard.epoch.conf_version;
  group.target_size = collection.config.replication_factor;
  group.replicas.reserve(shard.replicas.size());
  for (const cluster::ShardReplica& info : shard.replicas) {
    const Replica& replica = AddReplica(info, liveness, now, options, &group);
    Node& node = nodes_[replica.node];
    if (!replica.is_leaving()) ++node.replica_count;
    if (info.state == cluster::ReplicaState::kJoining) ++node.joining_count;
    const bool is_leader = replica.live && replica.report != nullptr && replica.report->is_leader;
    // If two replicas claim leadership, the one with the lower term is stale.
    if (is_leader && (!group.leader.has_value() || group.leader->term < replica.report->term)) {
      group.leader = Leader{group.replicas.size() - 1, replica.report->term,
                            replica.report->conf_version, replica.report->stats.applied};
    }
  }
  if (group.leader.has_value()) ++nodes_[group.replicas[group.leader->replica].node].leader_count;
}

size_t ClusterView::IndexOf(NodeId node) const {
  const auto found =
      std::lower_bound(nodes_.begin(), nodes_.end(), node,
                       [](const Node& entry, NodeId id) { return entry.info->node < id; });
  // Nodes are never erased from the catalog, and replicas are placed only on known nodes.
  VECTRON_CHECK(found != nodes_.end() && found->info->node == node);
  return static_cast<size_t>(found - nodes_.begin());
}

const ClusterView::Node* ClusterView::Find(NodeId node) const {
  const auto found = catalog_->nodes.find(node);
  return found == catalog_->nodes.end() ? nullptr : &nodes_[IndexOf(node)];
}

const ClusterView::Group* ClusterView::Find(GroupId group) const {
  const auto found = std::find_if(groups_.begin(), groups_.end(),
                                  [&](const Group& entry) { return entry.group == group; });
  return found == groups_.end() ? nullptr : &*found;
}

}  // namespace vectron::placement
