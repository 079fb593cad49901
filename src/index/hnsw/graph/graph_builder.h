#pragma once

#include <absl/functional/function_ref.h>

#include <span>
#include <vector>

#include "index/hnsw/graph/neighbor_selector.h"

namespace vectron::index {

// Inserts nodes into the graph (HNSW paper, algorithm 1) and repairs neighbor lists around deleted
// nodes (FreshDiskANN: Singh et al., 2021, section 4.2).
//
// Pruning by distance alone could drop the last link to a node or cluster. To keep layer 0 strongly
// connected, the builder maintains a spanning tree: every node except the root has a parent
// (Graph::Parent), and the links between a node and its parent are never pruned. A new node becomes
// the child of a neighbor. When a node's parent is removed, Reparent picks a new parent that is not
// a descendant of that node. Nothing else changes parents, so there are no cycles.
//
// If several vectors are identical, the first becomes a regular node and the others form a linked
// list that starts at that node (Graph::NextDuplicate).
//
// A slot is a node's position in the index. The `removing` bitmap marks deleted nodes whose slots
// are about to be freed. The builder never adds a link to such a node.
//
// Thread safety: any number of threads may call InsertNode, each with its own scratch and under an
// epoch guard. Synchronization uses per-node locks. Reparent and Repair must be called by one
// thread at a time.
class GraphBuilder {
 public:
  // `slot_count` is the number of slots ever used.
  GraphBuilder(Graph& graph, const SlotBitmap& live, const SlotBitmap& removing,
               const std::atomic<uint64_t>& slot_count, uint32_t ef_construction);

  // Selects neighbors for `slot` and makes it reachable. The caller then marks it as indexed.
  void InsertNode(const Scorer& scorer, Slot slot, LinkScratch* scratch);

  // Like InsertNode for a new node, but much cheaper, because the caller has already found nodes
  // near it. `near` lists one or more, without repetition. They must be indexed and must not be
  // duplicates (Graph::IsDuplicate). A narrow search from these nodes replaces the wide search of
  // layer 0. `can_rank` receives a typical neighbor and returns whether the scorer is precise
  // enough at that distance. Returns false if it is not, or if there are too few neighbors. The
  // caller must then call InsertNode.
  bool InsertNodeNear(const Scorer& scorer, Slot slot, std::span<const Slot> near,
                      absl::FunctionRef<bool(Slot neighbor)> can_rank, LinkScratch* scratch);

  // If the parent of `slot` is being removed, assigns a new one so that `slot` stays reachable, and
  // returns true.
  bool Reparent(const Scorer& scorer, Slot slot, LinkScratch* scratch);

  // Replaces the links from `slot` to nodes that are being removed, and keeps its other links. The
  // replacements are chosen among the neighbors of the removed nodes. Returns true if `slot` had
  // any such link.
  bool Repair(const Scorer& scorer, Slot slot, LinkScratch* scratch);

  // Recomputes the extra entry points among slots [first, end) of a loaded graph, which must not be
  // in use yet. These are the nodes farthest from their parents, from which searches can reach
  // isolated clusters.
  void RebuildEntryPoints(const Scorer& scorer, uint64_t first, uint64_t end, LinkScratch* scratch);

 private:
  Candidate ScoreByParent(const Scorer& scorer, Slot slot, LinkScratch* scratch) const;
  void OfferAsEntryPoint(const Scorer& scorer, Slot slot, LinkScratch* scratch);
  bool TryInsertNode(const Scorer& scorer, Slot slot, int level, Graph::EntryPoint entry, size_t ef,
                     LinkScratch* scratch);
  // Links the node to the neighbors in scratch->lists, or adds it to a duplicate chain.
  bool LinkNode(const Scorer& scorer, Slot slot, int level, Graph::EntryPoint entry,
                LinkScratch* scratch);
  size_t FindCandidates(const GraphSearcher& graph_searcher, Slot slot, int level, size_t ef,
                        LinkScratch* scratch);
  void PrepareSelection(const Scorer& scorer, Slot slot, int level, Graph::EntryPoint entry,
                        LinkScratch* scratch);
  // Returns false if the quantization error of the scorer's codes is too large to rank candidates.
  bool FindNeighbors(const GraphSearcher& graph_searcher, const Scorer& scorer, Slot slot,
                     int level, Graph::EntryPoint entry, size_t ef_min, LinkScratch* scratch);
  void FindUpperNeighbors(const GraphSearcher& graph_searcher, const Scorer& scorer, Slot slot,
                          int level, Graph::EntryPoint entry, LinkScratch* scratch);
  void SetOutgoingLinks(Slot slot, int level, LinkScratch* scratch);
  void AddLink(const Scorer& scorer, Slot from, int level, Slot to, LinkScratch* scratch);
  // Like AddLink, but the caller holds the lock of `from`.
  void AddLinkLocked(const Scorer& scorer, Slot from, int level, Slot to, LinkScratch* scratch);
  bool RepairLevel(const Scorer& scorer, Slot slot, int level, LinkScratch* scratch);

  Slot FindDuplicate(const Scorer& scorer, Slot slot,
                     const std::vector<Candidate>& candidates) const;
  bool ChainDuplicate(const Scorer& scorer, Slot head, Slot slot, LinkScratch* scratch);
  void PromoteDuplicate(const Scorer& scorer, Slot old_head, LinkScratch* scratch);
  Slot NextSurvivingDuplicate(Slot slot) const;
  void ReplaceNextDuplicate(const Scorer& scorer, Slot slot, Slot next, LinkScratch* scratch);
  bool UnlinkRemovedDuplicates(const Scorer& scorer, Slot slot, LinkScratch* scratch);

  bool AttachToParent(const Scorer& scorer, Slot slot, LinkScratch* scratch);
  bool TrySetParent(const Scorer& scorer, Slot parent, Slot slot, LinkScratch* scratch);
  void ReplaceParent(const Scorer& scorer, Slot slot, LinkScratch* scratch);
  bool IsDescendant(Slot slot, Slot ancestor) const;
  Slot SurvivingAncestor(Slot slot);

  Graph& graph_;
  const SlotBitmap& live_;
  const SlotBitmap& removing_;
  const std::atomic<uint64_t>& slot_count_;
  const NeighborSelector selector_;
  const uint32_t ef_construction_;
};

}  // namespace vectron::index
