#pragma once

#include <vector>

#include "index/hnsw/graph/graph.h"

namespace vectron::index {

// Repairs the spanning tree of an HNSW graph that was loaded from a checkpoint. The tree keeps
// layer 0 connected, because its edges are never pruned (see GraphBuilder). A node's saved parent
// may be missing or stale, because the graph changes while a checkpoint is written. After the
// repair, every node except the root has a parent, each node and its parent link to each other, and
// the tree has no cycles.
//
// Also rebuilds the duplicate chains. A duplicate is a node whose vector is identical to that of an
// earlier node, which is its parent. A duplicate chain is the linked list of one node's duplicates.
//
// The graph must not be in use yet. Each node's state flags, links and parent must be loaded. The
// parent of each duplicate must be valid, but other parent values may be arbitrary. A slot is a
// node's id.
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
