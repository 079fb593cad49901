#include "placement/cluster_view.h"

#include <algorithm>

#include "base/check.h"

namespace vectron::placement {
namespace {

size_t CountCommonLabels(const cluster::Labels& a, const cluster::Labels& b) {
  return static_cast<size_t>(std::count_if(
      a.begin(), a.end(), [&](const auto& label) { return std::ranges::contains(b, label); }));
}

}  // namespace

bool ClusterView::Group::Reserves(const Node& node) const {
  if (is_placement() || collection->config.read_replicas.count == 0) return false;
  return std::any_of(node.info->labels.begin(), node.info->labels.end(), [&](const auto& label) {
    return label.first + "=" + label.second == collection->config.read_replicas.label;
  });
}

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

const ClusterView::Replica* ClusterView::Group::ReadReplicaOn(size_t node) const {
  const auto found = std::find_if(read_replicas.begin(), read_replicas.end(),
                                  [node](const Replica& replica) { return replica.node == node; });
  return found == read_replicas.end() ? nullptr : &*found;
}

bool ClusterView::Group::IsUpToDate(const Replica& replica, uint64_t tolerance) const {
  if (!replica.live || replica.report == nullptr) return false;
  const cluster::ReplicaReport* previous = replicas[leader->replica].previous_report;
  const LogIndex desired = previous != nullptr ? previous->stats.applied : leader->applied;
  return replica.report->stats.applied.value() + tolerance >= desired.value();
}

bool ClusterView::Group::IsReadyToServe(const Replica& replica) const {
  constexpr uint64_t kLagEntriesMax = 10;
  return IsUpToDate(replica, kLagEntriesMax) && replica.report->is_warm;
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
    for (const cluster::ShardInfo* shard : collection.AllShards()) {
      AddShard(collection, *shard, liveness, now, options);
    }
  }
  for (const cluster::Tombstone& tombstone : liveness.DestroyedReplicas()) {
    if (catalog.tombstones.contains(tombstone)) destroyed_.push_back(tombstone);
  }
}

void ClusterView::AddNodes(const Liveness& liveness, TimePoint now, NodeId self,
                           const ClusterViewOptions& options) {
  nodes_.reserve(catalog_->nodes.size());
  std::vector<uint64_t> capacities;
  for (const auto& [id, info] : catalog_->nodes) {
    Node& node = nodes_.emplace_back();
    node.info = &info;
    const bool removed = info.state == cluster::NodeState::kRemoved;
    node.alive = !removed && (id == self || liveness.IsAlive(id, now));
    node.confirmed_alive = node.alive && (id == self || liveness.LastContact(id).has_value());
    node.stable = !removed && liveness.IsStable(id, now);
    node.has_resource_alarm = node.alive && liveness.HasResourceAlarm(id);
    node.resources = liveness.ResourcesOf(id);

    node.was_short_of_memory = liveness.WasShortOfMemory(id, now);
    if (node.AcceptsReplicas(/*for_placement=*/false) && node.resources.memory_capacity_bytes > 0)
      capacities.push_back(node.resources.memory_capacity_bytes);
    uint64_t& disk_bytes = disk_capacities_.emplace_back(node.resources.disk_free_bytes);
    for (const cluster::ReplicaReport& report : liveness.Replicas(id))
      disk_bytes += report.stats.store_bytes;
    node.dead =
        removed || (id != self && liveness.TimeSinceContact(id, now) > options.repair_after);
  }
  std::sort(capacities.begin(), capacities.end());
  if (!capacities.empty()) typical_memory_bytes_ = capacities[(capacities.size() - 1) / 2];
  shared_labels_.resize(nodes_.size() * nodes_.size());
  for (size_t a = 0; a < nodes_.size(); ++a) {
    for (size_t b = 0; b < a; ++b) {
      const size_t count = CountCommonLabels(nodes_[a].info->labels, nodes_[b].info->labels);
      shared_labels_[a * nodes_.size() + b] = count;
      shared_labels_[b * nodes_.size() + a] = count;
    }
  }
}

ClusterView::Replica ClusterView::MakeReplica(const cluster::ShardReplica& info,
                                              const Liveness& liveness, TimePoint now,
                                              const ClusterViewOptions& options,
                                              GroupId group) const {
  // A member of the placement group is reported under that group's id, and only if it has failed.
  const ShardId shard(group.value());
  Replica replica;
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
    const Replica& replica =
        group.replicas.emplace_back(MakeReplica(info, liveness, now, options, group.group));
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
  const auto grow_to = [&size = group.footprint](const Footprint& other) {
    size = {std::max(size.memory_bytes, other.memory_bytes),
            std::max(size.disk_bytes, other.disk_bytes),
            std::max(size.memory_bytes_min, other.memory_bytes_min)};
  };
  for (const cluster::ShardReplica& info : shard.replicas) {
    const Replica& replica =
        group.replicas.emplace_back(MakeReplica(info, liveness, now, options, group.group));
    if (replica.report != nullptr) grow_to(Footprint::Of(replica.report->stats));
    const bool is_leader = replica.live && replica.report != nullptr && replica.report->is_leader;
    // If two replicas claim leadership, the one with the lower term is stale.
    if (is_leader && (!group.leader.has_value() || group.leader->term < replica.report->term)) {
      group.leader = Leader{group.replicas.size() - 1, replica.report->term,
                            replica.report->conf_version, replica.report->stats.applied};
    }
  }
  if (group.leader.has_value()) ++nodes_[group.replicas[group.leader->replica].node].leader_count;
  for (const cluster::ShardReplica& info : shard.read_replicas) {
    group.read_replicas.push_back(MakeReplica(info, liveness, now, options, group.group));
  }
  if (group.is_target()) {
    Footprint expected;
    for (const ShardId id : collection.resharding->sources) {
      const Group& source = *Find(GroupOf(id));
      const HashRange& range = source.shard->range;
      if (!range.Overlaps(shard.range)) continue;
      expected +=
          source.footprint.Times(range.Intersection(shard.range).Fraction() / range.Fraction());
    }
    grow_to(expected);
  }
  AddLoads(group);
}

void ClusterView::AddLoads(const Group& group) {
  for (const auto* replicas : {&group.replicas, &group.read_replicas}) {
    for (const Replica& replica : *replicas) {
      if (replica.is_leaving()) continue;
      Node& node = nodes_[replica.node];
      ++node.replica_count;
      if (!group.is_source()) node.load += LoadOf(group.footprint, replica.node);
      const bool is_joining = replica.info.state == cluster::ReplicaState::kJoining;
      node.joining_count += is_joining ? 1 : 0;
      if (!is_joining && !group.is_target()) continue;
      const Footprint received =
          replica.report != nullptr ? Footprint::Of(replica.report->stats) : Footprint();
      const Footprint& size = group.footprint;
      node.incoming +=
          {size.memory_bytes - std::min(size.memory_bytes, received.memory_bytes),
           size.disk_bytes - std::min(size.disk_bytes, received.disk_bytes),
           size.memory_bytes_min - std::min(size.memory_bytes_min, received.memory_bytes_min)};
    }
  }
}

uint64_t ClusterView::LoadOf(const Footprint& footprint, size_t node) const {
  // Small shards count as this large, so that they are spread too: they may be busy, or grow.
  constexpr uint64_t kShardBytesMin = 8 << 20;
  constexpr uint64_t kUnknownCapacityBytes = 1 << 30;
  const auto share = [](uint64_t bytes, uint64_t capacity) {
    return static_cast<uint64_t>(1e9 * static_cast<double>(bytes) / static_cast<double>(capacity));
  };
  const uint64_t memory_bytes = std::max(footprint.memory_bytes, kShardBytesMin);
  const uint64_t capacity = nodes_[node].resources.memory_capacity_bytes;
  if (capacity == 0) {
    return share(memory_bytes,
                 typical_memory_bytes_ > 0 ? typical_memory_bytes_ : kUnknownCapacityBytes);
  }
  return std::max(share(memory_bytes, capacity),
                  share(footprint.disk_bytes, disk_capacities_[node] + kShardBytesMin));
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

size_t ClusterView::CountWorkers() const {
  return static_cast<size_t>(std::count_if(nodes_.begin(), nodes_.end(), [](const Node& node) {
    return node.AcceptsReplicas(/*for_placement=*/false);
  }));
}

}  // namespace vectron::placement
