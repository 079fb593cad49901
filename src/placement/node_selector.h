#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <vector>

#include "placement/cluster_view.h"

namespace vectron::placement {

// Selects nodes for new replicas. Tracks their loads, so each selection accounts for the
// previous ones. Nodes are identified by their index in ClusterView::nodes(). Not thread-safe.
class NodeSelector {
 public:
  struct Limits {
    size_t replicas_max = 0;  // per node
    size_t joining_max = 0;   // concurrently joining replicas per node
    // A newly elected placement driver leader presumes that every node is alive. A node is
    // confirmed alive once it has contacted that leader. If this is true, Select returns only nodes
    // that are confirmed alive and have no disk or memory problems.
    bool require_confirmed_alive = true;
  };

  // How much memory a node must have for a new replica.
  enum class Room : uint8_t {
    // Enough after it has reclaimed what it can, and with the replica's smallest indexes. This is
    // for replicas that must be placed, such as the replacement of a lost one.
    kMinimum,
    // Enough without slowing anything down. This is for changes that are only improvements.
    kSpare,
  };

  // It starts with Room::kMinimum.
  NodeSelector(const ClusterView& view, const Limits& limits);
  void set_room(Room room) { room_ = room; }

  // Selects a node for a new replica of `group` and, if the group is a shard, calls OnAdded.
  // `others` lists the nodes that host or will host the group's other replicas.
  // Returns nullopt if no node is available now. Prefers, in order:
  // - nodes confirmed alive, then presumed alive, then unreachable
  // - nodes without disk or memory problems
  // - nodes with a read replica of the group, which needs no copying
  // - nodes that are not reserved for read replicas
  // - the fewest labels (failure domains, such as zone or rack) shared with `others`
  // - nodes that have Room::kSpare
  // - the lowest load, with the new replica
  // - the lowest index
  std::optional<size_t> Select(const ClusterView::Group& group, const std::vector<size_t>& others,
                               const std::function<bool(size_t node)>& is_allowed = nullptr);

  // Whether the node is a valid target for a new replica of the group, now or after a short wait.
  bool CanHost(const ClusterView::Group& group, size_t node) const;
  // Like CanHost, but the node must also have fewer than `joining_max` joining replicas. If
  // `require_confirmed_alive` is set, it must also be confirmed alive.
  bool CanHostNow(const ClusterView::Group& group, size_t node) const;
  // The number of nodes for which CanHostNow and CanHost, respectively, are true.
  size_t CountCandidatesNow(const ClusterView::Group& group) const;
  size_t CountCandidates(const ClusterView::Group& group) const;

  // The total number of labels that `node` shares with `others`. Skips `node` if it is in `others`.
  size_t SharedLabelCount(size_t node, const std::vector<size_t>& others) const;
  size_t replica_count(size_t node) const { return replica_counts_[node]; }
  uint64_t load(size_t node) const { return loads_[node]; }
  // Whether the node is still receiving so much data that optional copies should wait.
  bool IsReceiving(size_t node) const;
  // Record that a replica of `group` was added to or removed from `node`.
  void OnAdded(const ClusterView::Group& group, size_t node);
  void OnRemoved(const ClusterView::Group& group, size_t node);

 private:
  bool HasRoom(const Footprint& footprint, size_t node, Room room) const;

  const ClusterView* view_;
  Limits limits_;
  Room room_ = Room::kMinimum;
  std::vector<size_t> replica_counts_;
  std::vector<size_t> joining_counts_;
  std::vector<uint64_t> loads_;
  std::vector<Footprint> incoming_;
};

}  // namespace vectron::placement
