#include "placement/node_selector.h"

#include <algorithm>
#include <tuple>

#include "model/resharding.h"

namespace vectron::placement {

NodeSelector::NodeSelector(const ClusterView& view, const Limits& limits)
    : view_(&view), limits_(limits) {
  for (const ClusterView::Node& node : view.nodes()) {
    replica_counts_.push_back(node.replica_count);
    joining_counts_.push_back(node.joining_count);
    loads_.push_back(node.load);
    incoming_.push_back(node.incoming);
  }
}

bool NodeSelector::HasRoom(const Footprint& footprint, size_t node, Room room) const {
  // For payload indexes, buffers, and growth while the data is copied.
  constexpr double kMargin = 1.35;
  const cluster::NodeResources& resources = view_->nodes()[node].resources;
  if (resources.memory_capacity_bytes == 0 || footprint.memory_bytes + footprint.disk_bytes == 0) {
    return true;
  }
  Footprint needed = incoming_[node];
  needed = (needed += footprint).Times(kMargin);
  const uint64_t memory_bytes = room == Room::kSpare
                                    ? resources.memory_used_bytes + needed.memory_bytes
                                    : resources.memory_required_bytes() + needed.memory_bytes_min;
  // The disk holds the data twice for a while: in the store, and in the log or a snapshot.
  return 2 * needed.disk_bytes <= resources.disk_free_bytes &&
         memory_bytes <= resources.memory_soft_limit_bytes();
}

bool NodeSelector::IsReceiving(size_t node) const {
  constexpr uint64_t kNegligibleBytes = 64 << 20;
  return incoming_[node].disk_bytes > kNegligibleBytes;
}

bool NodeSelector::CanHost(const ClusterView::Group& group, size_t node) const {
  const ClusterView::Node& entry = view_->nodes()[node];
  if (!entry.IsEligible(group.is_placement())) return false;
  if (limits_.require_confirmed_alive && (!entry.alive || entry.has_resource_alarm)) return false;
  if (group.ReadReplicaOn(node) != nullptr) return group.ReadReplicaOn(node)->live;
  if (!group.is_placement() && replica_counts_[node] >= limits_.replicas_max) return false;
  if (!HasRoom(group.footprint, node, room_)) return false;
  const auto is_on_node = [&](const ClusterView::Replica& replica) { return replica.node == node; };
  if (std::any_of(group.replicas.begin(), group.replicas.end(), is_on_node)) return false;
  // A tombstone means that the node has not yet deleted an earlier replica of this group. The node
  // cannot host a new one until it has.
  const std::set<cluster::Tombstone>& tombstones = view_->catalog().tombstones;
  auto it = tombstones.lower_bound({group.group, ReplicaId(), NodeId()});
  for (; it != tombstones.end() && it->group == group.group; ++it) {
    if (it->node == entry.info->node) return false;
  }
  return true;
}

bool NodeSelector::CanHostNow(const ClusterView::Group& group, size_t node) const {
  // `joining_max` limits how many new replicas a node may be copying at once. The placement
  // driver's own Raft group is exempt, because its state is small, and so is a new shard.
  const bool has_join_capacity =
      group.shard == nullptr || joining_counts_[node] < limits_.joining_max;
  const bool is_available =
      view_->nodes()[node].confirmed_alive || !limits_.require_confirmed_alive;
  return has_join_capacity && is_available && CanHost(group, node);
}

size_t NodeSelector::CountCandidatesNow(const ClusterView::Group& group) const {
  size_t count = 0;
  for (size_t node = 0; node < replica_counts_.size(); ++node)
    count += CanHostNow(group, node) ? 1 : 0;
  return count;
}

size_t NodeSelector::CountCandidates(const ClusterView::Group& group) const {
  size_t count = 0;
  for (size_t node = 0; node < replica_counts_.size(); ++node)
    count += CanHost(group, node) ? 1 : 0;
  return count;
}

std::optional<size_t> NodeSelector::Select(const ClusterView::Group& group,
                                           const std::vector<size_t>& others,
                                           const std::function<bool(size_t node)>& is_allowed) {
  std::optional<size_t> best;
  std::tuple<int, bool, bool, bool, size_t, bool, uint64_t> best_cost;
  for (size_t node = 0; node < replica_counts_.size(); ++node) {
    if (!CanHostNow(group, node) || std::ranges::contains(others, node)) {
      continue;
    }
    if (is_allowed && !is_allowed(node)) continue;
    const ClusterView::Node& entry = view_->nodes()[node];
    const int liveness_rank = entry.confirmed_alive ? 0 : entry.alive ? 1 : 2;
    const std::tuple cost(liveness_rank, entry.has_resource_alarm,
                          group.ReadReplicaOn(node) == nullptr, group.Reserves(entry),
                          SharedLabelCount(node, others),
                          !HasRoom(group.footprint, node, Room::kSpare),
                          loads_[node] + view_->LoadOf(group.footprint, node));
    if (best.has_value() && best_cost <= cost) continue;
    best = node;
    best_cost = cost;
  }
  if (best.has_value()) OnAdded(group, *best);
  return best;
}

size_t NodeSelector::SharedLabelCount(size_t node, const std::vector<size_t>& others) const {
  size_t count = 0;
  for (const size_t other : others)
    count += other == node ? 0 : view_->SharedLabelCount(node, other);
  return count;
}

void NodeSelector::OnAdded(const ClusterView::Group& group, size_t node) {
  if (group.is_placement() || group.ReadReplicaOn(node) != nullptr) return;
  ++replica_counts_[node];
  ++joining_counts_[node];
  loads_[node] += view_->LoadOf(group.footprint, node);
  incoming_[node] += group.footprint;
}

void NodeSelector::OnRemoved(const ClusterView::Group& group, size_t node) {
  if (group.is_placement()) return;
  --replica_counts_[node];
  if (!group.is_source()) loads_[node] -= view_->LoadOf(group.footprint, node);
}

}  // namespace vectron::placement
