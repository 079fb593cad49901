#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "index/hnsw/filter/slot_filter.h"
#include "index/hnsw/graph/graph_search.h"

namespace vectron::index {

enum class TraversalResult {
  kFinished,
  kAborted,  // The request exhausted its work budget, timed out or was cancelled.
  // The caller needs another plan. InlineFilter saw too few matches, or TwoHop was given a beam of
  // width 0.
  kNeedsFallback,
};

// The graph traversals for filtered searches. Like GraphSearcher, an instance only holds references
// and is created for a single operation, during which the caller must hold an epoch guard
// (epoch-based memory reclamation). A "match" is a node that passes the filter.
class FilteredGraphSearch {
 public:
  FilteredGraphSearch(const Graph& graph, const Scorer& scorer, SlotFilter& filter,
                      uint64_t slot_limit, GraphSearchScratch* scratch)
      : graph_(graph),
        scorer_(scorer),
        filter_(filter),
        slot_limit_(slot_limit),
        scratch_(*scratch) {}

  struct InlineFilterParams {
    Beam beam;             // How many matching nodes to keep (HNSW's ef).
    size_t nodes_min;      // Nodes to expand before first checking the filter's pass rate.
    size_t pool_capacity;  // How many candidates to keep, whether they match or not.
    size_t matches_min;    // Matches required to continue despite a low pass rate.
  };
  // Searches the graph from `start`, through matching and non-matching nodes, and collects the
  // matches in `found`. Stops when no unexpanded candidate is near enough to enter `found`. If few
  // candidates pass the filter, the outcome depends on the number of matches found so far:
  // - Fewer than `params.matches_min`: returns kNeedsFallback.
  // - Otherwise: expands as many nodes as an unfiltered search would, and succeeds only if the
  //   nearest `matches_min` matches are nearer than every unexpanded candidate.
  TraversalResult InlineFilter(const PreparedQuery& query, Candidate start,
                               const InlineFilterParams& params, CandidatePool* found);

  // Traverses only matching nodes. Expanding a node visits its matching neighbors and the matching
  // neighbors of its non-matching neighbors (ACORN-1: Patel et al., "ACORN: Performant and
  // Predicate-Agnostic Search Over Vector Embeddings and Structured Data", SIGMOD 2024, section 5).
  // The initial candidates are the matches within two hops of `start` and a sample of all matches.
  // `start` itself need not match. Leaves the results in `scratch->pool`.
  //
  // `choose_beam` is called with `far` set if there are almost no matches within two hops of
  // `start`. The nearest matches are then on the boundary of the matching region, where a narrow
  // beam gets stuck in local minima. If `choose_beam` returns a width of 0, the result is
  // kNeedsFallback.
  using BeamChooser = std::function<Beam(bool far)>;
  TraversalResult TwoHop(const PreparedQuery& query, Slot start, const BeamChooser& choose_beam);

 private:
  void ComputeDistances(const PreparedQuery& query, size_t count);
  // Gathers the unvisited matches within two hops of `node` into `scratch_` and returns their
  // number.
  size_t GatherTwoHops(Slot node);
  // Appends `slot` to the batch in `scratch_` at position `*count`, prefetches its vector and
  // increments `*count`.
  void Gather(Slot slot, size_t* count);
  void ScoreAndInsert(const PreparedQuery& query, size_t count);
  TraversalResult ExpandTwoHops(const PreparedQuery& query, const Beam& beam);

  const Graph& graph_;
  const Scorer& scorer_;
  SlotFilter& filter_;
  const uint64_t slot_limit_;
  GraphSearchScratch& scratch_;
  std::vector<Slot> seeds_;
};

}  // namespace vectron::index
