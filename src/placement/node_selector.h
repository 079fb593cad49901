#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "placement/cluster_view.h"

namespace vectron::placement {

// Selects nodes for new replicas. Tracks replica counts, so each selection accounts for the
// previous ones. Nodes are identified by their index in ClusterView::nodes(). Not thread-safe.
class NodeSelector {
 public:
  struct Limits {
    size_t replicas_max = 0;  // per node
    size_t joining_max = 0;   // concurrently joining replicas per node
    // If set, unreachable nodes are excluded, and nodes that are only presumed alive are not
    // selected until they send a heartbeat.
    bool require_confirmed_alive = true;
  };

  NodeSelector(const ClusterView& view, const Limits& limits);

  // Selects a node for a new replica of `group`, whose other replicas are or will be on `others`,
  // and increments that node's replica count. Returns nullopt if no node is available now. Prefers,
  // in order:
  // - nodes confirmed alive, then presumed alive, then unreachable
  // - nodes without disk or memory problems
  // - the fewest labels shared with `others`
  // - the fewest replicas
  // - the lowest index
  std::optional<size_t> Select(const ClusterView::Group& group, const std::vector<size_t>& others);

  // CanHost: whether the node is a valid target for a new replica of the group. CanHostNow also
  // requires that it is below `joining_max` and, if the limits require it, confirmed alive.
  bool CanHostNow(const ClusterView::Group& group, size_t node) const;
  bool CanHost(const ClusterView::Group& group, size_t node) const;
  // The number of nodes for which CanHostNow and CanHost, respectively, are true.
  size_t CountAvailableNow(const ClusterView::Group& group) const;
  size_t CountCandidates(const ClusterView::Group& group) const;

  // The total number of labels that `node` shares with `others`, excluding itself.
  size_t SharedLabelCount(size_t node, const std::vector<size_t>& others) const;
  size_t replica_count(size_t node) const { return replica_counts_[node]; }
  // Record that a replica was added to or removed from `node`.
  void OnAdded(size_t node);
  void OnRemoved(size_t node) { --replica_counts_[node]; }

 private:
  const ClusterView* view_;
  const Limits limits_;
  std::vector<size_t> replica_counts_;
  std::vector<size_t> joining_counts_;
};

}  // namespace vectron::placement
