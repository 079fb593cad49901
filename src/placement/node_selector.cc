#include "placement/node_selector.h"

#include <algorithm>
#include <tuple>

namespace vectron::placement {

NodeSelector::NodeSelector(const ClusterView& view, const Limits& limits)
    : view_(&view), limits_(limits) {
  for (const ClusterView::Node& node : view.nodes()) {
    replica_counts_.push_back(node.replica_count);
    joining_counts_.push_back(node.joining_count);
  }
}

bool NodeSelector::CanHost(const ClusterView::Group& group, size_t node) const {
  const ClusterView::Node& entry = view_->nodes()[node];
  if (!entry.IsEligible(group.is_placement())) return false;
  if (limits_.require_confirmed_alive && (!entry.alive || entry.has_resource_alarm)) return false;
  if (!group.is_placement() && replica_counts_[node] >= limits_.replicas_max) return false;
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
  // driver's own Raft group is exempt, because its state is small.
  const bool has_join_capacity =
      group.is_placement() || joining_counts_[node] < limits_.joining_max;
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
                                           const std::vector<size_t>& others) {
  std::optional<size_t> best;
  std::tuple<int, bool, size_t, size_t> best_cost;
  for (size_t node = 0; node < replica_counts_.size(); ++node) {
    if (!CanHostNow(group, node) || std::find(others.begin(), others.end(), node) != others.end()) {
      continue;
    }
    const ClusterView::Node& entry = view_->nodes()[node];
    const int liveness_rank = entry.confirmed_alive ? 0 : entry.alive ? 1 : 2;
    const std::tuple cost(liveness_rank, entry.has_resource_alarm, SharedLabelCount(node, others),
                          replica_counts_[node]);
    if (best.has_value() && best_cost <= cost) continue;
    best = node;
    best_cost = cost;
  }
  if (best.has_value() && !group.is_placement()) OnAdded(*best);
  return best;
}

size_t NodeSelector::SharedLabelCount(size_t node, const std::vector<size_t>& others) const {
  size_t count = 0;
  for (const size_t other : others)
    count += other == node ? 0 : view_->SharedLabelCount(node, other);
  return count;
}

void NodeSelector::OnAdded(size_t node) {
  ++replica_counts_[node];
  ++joining_counts_[node];
}

}  // namespace vectron::placement
