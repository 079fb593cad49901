#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "index/common/live_numbers.h"
#include "index/ivf/ivf_tree.h"

namespace vectron::index {

// Keeps the lists of an IvfTree small and near their vectors, as SPFresh does (Xu et al., SOSP
// 2023). There is no training: the tree starts as one list, and a node splits when it is full.
// Each step reads the vectors of one list, so memory is bounded.
//
// Changes only create unsaved chunks. Methods fail if the source does, and the tree must then be
// discarded. Not thread-safe.
class IvfWriter {
 public:
  // A member whose vector `source` lacks is dropped.
  IvfWriter(IvfTree tree, std::shared_ptr<const VectorSource> source);

  IvfTree& tree() { return tree_; }
  const IvfTree& tree() const { return tree_; }

  // In these methods, `live` may be out of date. Only the numbers that it knows as dead are
  // dropped.
  Status Insert(Number number, const float* vector, const LiveNumbers& live);
  // Gives members new numbers in place, in one pass over all lists. `next` maps a number to the one
  // that replaces it, which may be replaced in turn. A vector that is no longer in both of its
  // lists is left alone. Returns the new numbers that are now members.
  NumberSet Renumber(const absl::flat_hash_map<Number, Number>& next);
  // Replaces the chunks of a node from `first_chunk` on by one, without their dead members. If that
  // leaves few members, or few of those that made the centroid, clusters the rest again.
  Status Consolidate(IvfNodeId id, size_t first_chunk, const LiveNumbers& live);
  // Clusters the live members of a node again, so that no other is part of a centroid.
  Status Recenter(IvfNodeId id, const LiveNumbers& live);

 private:
  struct Entry {
    IvfMember member;
    const float* row;
  };

  // Returns the row that stands for a node in its group.
  std::vector<float> RowOf(IvfNodeId id) const;
  IvfNodeId ChooseSecondList(const float* row, const Probe& probe,
                             std::span<const IvfTree::Match> nearest) const;
  void Append(IvfNodeId id, Entry entry);
  void AppendToNearest(uint32_t level, Entry entry);
  // Raises the radii of the groups above a node to cover it.
  void WidenGroups(IvfNodeId id);
  IvfNodeId Allocate(IvfNode node);
  void Free(IvfNodeId id);
  // Removes a node from its group, and the group if that leaves it empty.
  void Remove(IvfNodeId id);

  Status SplitFullNodes(const LiveNumbers& live);
  // Replaces a node by two, one or none, depending on the number of its live members.
  Status Recluster(IvfNodeId id, bool may_reassign, const LiveNumbers& live);
  StatusOr<std::vector<Entry>> ReadEntries(const IvfNode& node, const LiveNumbers& live,
                                           std::vector<float>* rows) const;
  // Reorders `entries` into two clusters, and returns the size of the first.
  size_t Bisect(std::span<Entry> entries) const;
  std::vector<float> MeanOf(std::span<const Entry> entries) const;
  // Adds a node for `entries` to the tree. If `reassigned` is not null, moves those there instead
  // that are farther from the new centroid than from that of the node `old`.
  void AddNode(IvfNodeId old, std::span<const Entry> entries, std::vector<Entry>* reassigned);

  IvfTree tree_;
  const IvfSpace& space_;
  const size_t size_max_;
  const std::shared_ptr<const VectorSource> source_;
  std::vector<IvfNodeId> groups_;  // By id, the group that has the node. Undefined for the root.
  std::vector<IvfNodeId> free_ids_;
  std::vector<IvfNodeId> full_ids_;  // Nodes that may have to split.
};

inline bool IsKnownDead(const LiveNumbers& live, Number number) {
  return number < live.end() && !live.Contains(number);
}

// Counts the original members of a node that have been removed, or are dead.
size_t CountLostOriginals(const IvfNode& node, const LiveNumbers& live);

}  // namespace vectron::index
