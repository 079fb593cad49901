#pragma once

#include <vector>

#include "index/graph/graph.h"

namespace vectron::index {

// Repairs the spanning tree (see GraphBuilder) of a graph loaded from a checkpoint. Afterwards
// every node in the graph except the root has a parent, parent and child link to each other, and
// there are no cycles. This is needed because the graph changes while a checkpoint is written, so
// parents may be missing or stale. Also rebuilds the duplicate chains, which are linked lists of
// nodes with identical vectors.
//
// The graph must not be in use yet, and its states, links and parents must be loaded. The parent of
// each duplicate must be valid. Other parent values may be arbitrary.
class SpanningTreeRestorer {
 public:
  SpanningTreeRestorer(Graph& graph, uint64_t slot_count)
      : graph_(graph), slot_count_(slot_count) {}

  void Run();

 private:
  bool IsTreeNode(uint64_t slot) const {
    return slot < slot_count_ && (graph_.State(static_cast<Slot>(slot)) &
                                  (Graph::kIndexed | Graph::kDuplicate)) == Graph::kIndexed;
  }
  void AddToDuplicateChain(Slot first, Slot duplicate);
  bool HasLink(Slot from, Slot to) const;
  // Union-find: returns the representative of the subtree that contains `slot`.
  Slot FindSet(Slot slot);
  void AttachSubtree(Slot slot);
  bool TryAttach(Slot slot, Slot parent);
  // Adds a layer 0 link unless it exists. Returns false if the neighbor list of `from` is full and
  // contains only tree edges.
  bool MakeLink(Slot from, Slot to);

  Graph& graph_;
  const uint64_t slot_count_;
  std::vector<Slot> union_find_;  // Parent pointers for FindSet.
  std::vector<uint16_t> child_counts_;
};

}  // namespace vectron::index
