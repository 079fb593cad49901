#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "index/ivf/ivf_edits.h"
#include "index/ivf/ivf_tree.h"

namespace vectron::index {

// Keeps the lists of an IvfTree small and near their vectors, as SPFresh does (Xu et al., SOSP
// 2023). There is no training: the tree starts as one list, and a node splits when it is full.
//
// Vectors are inserted in batches. Nearly all of the work only reads the tree, and runs on all
// cores: choosing the lists, encoding, and clustering each list that overflows together with its
// new members, into as many lists as they need. One thread then links the results into the tree.
//
// Changes only create unsaved chunks. Methods fail if the source does, and the tree must then be
// discarded. Not thread-safe.
class IvfWriter {
 public:
  struct Vector {
    Number number;
    const float* values;
  };

  // `source` has the vectors by member. A member whose vector it lacks is dropped.
  IvfWriter(IvfTree tree, std::shared_ptr<const VectorSource> source, Runtime* runtime);

  IvfTree& tree() { return tree_; }
  const IvfTree& tree() const { return tree_; }

  // Takes about twice the memory of `vectors`.
  Status Insert(std::span<const Vector> vectors, const LiveMembers& live);
  // Replaces the members of `edits` by their numbers. Looks through all lists, but only in memory.
  void Renumber(const IvfEdits& edits);
  // Replaces the chunks of a node from `first_chunk` on by one, without their dead members. If that
  // leaves few members, or few of those that made the centroid, clusters the rest again.
  Status Consolidate(IvfNodeId id, size_t first_chunk, const LiveMembers& live);
  // Clusters the live members of a node again, so that no other is part of a centroid.
  Status Recenter(IvfNodeId id, const LiveMembers& live);

 private:
  struct Entry {
    IvfMember member;
    const float* row;
  };

  struct Placement {
    IvfNodeId id;
    Entry entry;
  };
  // What becomes of a node that is clustered again.
  struct Clustering {
    std::vector<IvfNode> nodes;     // They replace it.
    std::vector<Entry> reassigned;  // Members that should look for a nearer node.
    std::vector<float> rows;        // Those of `reassigned`.
  };

  // Calls `run` for each index below `count`, on up to one thread per `count_per_thread` of them.
  void InParallel(size_t count, size_t count_per_thread, absl::FunctionRef<void(size_t)> run) const;
  Status InsertBatch(std::span<const Vector> vectors, const LiveMembers& live);
  // Adds entries to lists, and returns the clusterings of those that have overflowed.
  StatusOr<std::vector<Clustering>> Place(std::vector<Placement> placements, bool may_reassign,
                                          const LiveMembers& live);

  // Returns the row that stands for a node in its group.
  std::vector<float> RowOf(IvfNodeId id) const;
  IvfNodeId ChooseSecondList(const float* row, const Probe& probe,
                             std::span<const IvfTree::Match> nearest) const;
  // Returns the nearest node of the level that does not have the entry's vector yet.
  IvfNodeId ChooseNode(uint32_t level, Entry entry) const;
  PagePtr Encode(IvfNodeId id, std::span<const Entry> entries) const;
  void Append(IvfNodeId id, std::span<const Entry> entries, const PagePtr& codes);
  void Append(IvfNodeId id, Entry entry) { Append(id, {&entry, 1}, Encode(id, {&entry, 1})); }
  // Raises the radii of the groups above a node to cover it.
  void WidenGroups(IvfNodeId id);
  IvfNodeId Allocate(IvfNode node);
  void Free(IvfNodeId id);
  // Removes a node from its group, and the group if that leaves it empty.
  void Remove(IvfNodeId id);

  Status SplitFullNodes(const LiveMembers& live);
  // Replaces a node by as many as its live members need, which may be none.
  Status Recluster(IvfNodeId id, bool may_reassign, const LiveMembers& live);
  // Clusters the live members of a node and `added` by hierarchical two-means.
  StatusOr<Clustering> Cluster(IvfNodeId id, std::span<const Entry> added, bool may_reassign,
                               const LiveMembers& live) const;
  void Replace(IvfNodeId id, std::vector<IvfNode> nodes);
  StatusOr<std::vector<Entry>> ReadEntries(const IvfNode& node, const LiveMembers& live,
                                           std::vector<float>* rows) const;
  // Reorders `entries` into two clusters, and returns the size of the first.
  size_t Bisect(std::span<Entry> entries) const;
  std::vector<float> MeanOf(std::span<const Entry> entries) const;
  // Returns a node for `entries`. If `reassigned` is not null, moves those there instead
  // that are farther from the new centroid than from that of the node `old`.
  IvfNode MakeNode(IvfNodeId old, std::span<const Entry> entries,
                   std::vector<Entry>* reassigned) const;

  IvfTree tree_;
  const IvfSpace& space_;
  const size_t size_max_;
  const std::shared_ptr<const VectorSource> source_;
  Runtime* const runtime_;
  std::vector<IvfNodeId> groups_;  // By id, the group that has the node. Undefined for the root.
  std::vector<IvfNodeId> free_ids_;
  std::vector<IvfNodeId> full_ids_;  // Nodes that may have to split.
};

// Counts the original members of a node that have been removed, or are dead.
size_t CountLostOriginals(const IvfNode& node, const LiveMembers& live);

}  // namespace vectron::index
