#pragma once

#include <array>
#include <vector>

#include "index/hnsw/graph/graph_search.h"
#include "index/hnsw/graph/remaining_candidates.h"
#include "index/hnsw/memory/slot_bitmap.h"

namespace vectron::index {

// Per-thread buffers for graph construction, reused from one node to the next.
struct LinkScratch {
  GraphSearchScratch graph_search;
  PreparedQuery node;               // The node being inserted.
  PreparedQuery origin;             // The node whose neighbor list is being pruned.
  PreparedQuery current_candidate;  // The candidate being compared with the selected neighbors.
  std::vector<Candidate> candidates;
  std::vector<Candidate> nearest;  // The nearest layer 0 candidates, checked for duplicates.
  std::vector<Slot> near;          // The argument of GraphBuilder::InsertNodeNear.
  std::vector<Slot> neighbors;
  std::vector<Slot> selected;
  std::vector<Slot> parent_candidates;
  // For each selected neighbor n, whether an earlier selected neighbor s has
  // distance(s, n) < distance(node, n).
  std::vector<uint8_t> dominated;
  std::vector<const std::byte*> rows;
  std::vector<float> distances;
  RemainingCandidates remaining;
  std::array<std::vector<Slot>, kLevelMax + 1> lists;  // The new node's neighbors on each layer.
};

// Selects a node's neighbors from a list of candidates.
//
// It uses the heuristic of the HNSW paper (algorithm 4), relaxed by alpha as in Vamana's
// RobustPrune (Subramanya et al., "DiskANN", NeurIPS 2019). A candidate c is occluded, and
// dropped, if a selected neighbor s has alpha * distance(s, c) < distance(node, c). With alpha > 1,
// the graph keeps enough long links to maintain recall as vectors are deleted and inserted.
//
// The input is scratch->candidates, nearest first, and the output is scratch->selected. Thread-safe
// if each thread uses its own scratch.
class NeighborSelector {
 public:
  NeighborSelector(const Graph& graph, const SlotBitmap& live) : graph_(graph), live_(live) {}

  // Fills scratch->candidates with scratch->neighbors, sorted by distance to `origin`.
  void ComputeCandidates(const Scorer& scorer, Slot origin, LinkScratch* scratch) const;

  // Takes the candidates nearest to the node `slot`, and compares the distances computed from
  // quantized codes with the exact distances. Returns true if the quantization error is too large
  // to rank the candidates.
  bool CodesAreTooNoisy(const Scorer& scorer, Slot slot, LinkScratch* scratch) const;

  // Drops deleted candidates if there are enough live ones. Otherwise moves them to the end, where
  // they cannot displace a live neighbor. A link to a deleted node still keeps the graph
  // connected, until background repair replaces it with links to the deleted node's neighbors.
  void PreferLive(std::vector<Candidate>* candidates) const;

  // Returns whether the candidate has the same vector as the node, judging by its distance.
  bool IsDuplicate(const Scorer& scorer, const Candidate& candidate) const;

  // Layer 0 contains a spanning tree that keeps every node reachable (Graph::Parent), so tree edges
  // must never be pruned. Starts a selection with the candidates that have a tree edge to `slot`.
  void SelectTreeEdges(Slot slot, LinkScratch* scratch) const;

  // Selects neighbors for a new node, which has far more candidates than `count_max`. A first pass
  // with alpha = 1 selects neighbors in diverse directions. A second pass with alpha > 1 fills the
  // remaining places. Without the first pass, few candidates would be occluded when distances are
  // similar, so the nearest ones would fill the whole list.
  void SelectForNewNode(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const;
  // Like SelectForNewNode, but the candidates after the nearest kSortedFactor * `count_max` may be
  // in any order. The second pass ignores them.
  static constexpr size_t kSortedFactor = 3;
  void SelectFromPartlySorted(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const;

  // Adds the candidates that are not occluded, in order, until `count_max` are selected. Keeps only
  // a random subset of the node's duplicates (see IsDuplicate).
  void Select(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const;
  // Like Select, but then examines a few more candidates. A candidate that is closer to the node
  // than to any selected neighbor covers a new direction, and replaces the farthest dominated
  // neighbor (see LinkScratch::dominated).
  void SelectWithReplacement(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const;
  // Like Select, but does not limit duplicates.
  void SelectAllowingDuplicates(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const;

 private:
  struct Limits {
    float alpha;
    size_t count_max;
  };

  void LimitDuplicates(const Scorer& scorer, size_t duplicates_max,
                       std::vector<Candidate>* candidates) const;
  void AddUnoccluded(const Scorer& scorer, Limits limits, LinkScratch* scratch) const;

  const Graph& graph_;
  const SlotBitmap& live_;
};

}  // namespace vectron::index
