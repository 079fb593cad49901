#include "placement/read_replica_planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <vector>

namespace vectron::placement {
namespace {

using Replica = ClusterView::Replica;

bool MayHostReadReplica(const ClusterView::Node& node, const ClusterView::Group& group) {
  return node.IsEligible(/*for_placement=*/false) &&
         (group.collection->config.read_replicas.label.empty() || group.Reserves(node));
}

// Returns the nodes of the read replicas that stay.
std::vector<size_t> PlanExistingReadReplicas(const ClusterView& view,
                                             const ClusterView::Group& group,
                                             NodeSelector* selector, pb::ReplicaChange* change) {
  const ReadReplicaConfig& config = group.collection->config.read_replicas;
  std::vector<Replica> replicas = group.read_replicas;
  const auto cost = [&](const Replica& replica) {
    return std::tuple(!replica.live, replica.info.state, selector->load(replica.node));
  };
  std::stable_sort(replicas.begin(), replicas.end(),
                   [&](const Replica& a, const Replica& b) { return cost(a) < cost(b); });
  std::vector<size_t> kept;
  for (const Replica& replica : replicas) {
    const ClusterView::Node& node = view.nodes()[replica.node];
    // The leader accepts writes whether a read replica has memory for them or not. So it gives way
    // before its node is full, which would stop the writes of the node's voters.
    const bool is_crowding = node.resources.is_short_of_memory();
    if (replica.needs_replacement || is_crowding || !MayHostReadReplica(node, group) ||
        kept.size() == config.count) {
      change->add_remove_read_replicas(replica.info.replica.value());
      selector->OnRemoved(group, replica.node);
      continue;
    }
    kept.push_back(replica.node);
    if (replica.info.state == cluster::ReplicaState::kJoining && group.IsReadyToServe(replica)) {
      change->add_caught_up_read_replicas(replica.info.replica.value());
    }
  }
  return kept;
}

}  // namespace

std::string PlanReadReplicas(const ClusterView& view, const ClusterView::Group& group,
                             NodeSelector* selector, pb::ReplicaChange* change) {
  if (group.is_placement()) return "";
  std::vector<size_t> nodes = PlanExistingReadReplicas(view, group, selector, change);
  const CollectionConfig& config = group.collection->config;
  const size_t desired_count = config.read_replicas.count;
  if (nodes.size() >= desired_count || group.is_source() || IsStagingName(config.name)) return "";

  const auto is_candidate = [&](size_t node) {
    const auto has_voter = [node](const Replica& replica) { return replica.node == node; };
    return view.nodes()[node].alive && MayHostReadReplica(view.nodes()[node], group) &&
           group.ReadReplicaOn(node) == nullptr &&
           std::none_of(group.replicas.begin(), group.replicas.end(), has_voter);
  };
  size_t possible_count = nodes.size();
  size_t unfit_count = 0;
  for (size_t node = 0; node < view.nodes().size(); ++node) {
    if (is_candidate(node)) ++(selector->CanHost(group, node) ? possible_count : unfit_count);
  }
  while (nodes.size() < desired_count) {
    const std::optional<size_t> added = selector->Select(group, nodes, [&](size_t node) {
      return is_candidate(node) && !selector->IsReceiving(node);
    });
    if (!added.has_value()) break;
    nodes.push_back(*added);
    change->add_add_read_nodes(view.nodes()[*added].info->node.value());
  }

  if (desired_count == ReadReplicaConfig::kAll) {
    if (unfit_count == 0) return "";
    return fmt::format("has {} of {} read replicas: the other workers have no room", nodes.size(),
                       possible_count + unfit_count);
  }
  if (possible_count >= desired_count) return "";
  const std::string& label = config.read_replicas.label;
  return fmt::format("has {} of {} read replicas: no other worker{} can host one", nodes.size(),
                     desired_count, label.empty() ? "" : " with the label " + label);
}

}  // namespace vectron::placement
