#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "index/hnsw/graph/beam_growth.h"
#include "index/hnsw/graph/candidate_pool.h"
#include "index/hnsw/graph/graph.h"
#include "index/hnsw/graph/lossy_visited_set.h"
#include "index/hnsw/graph/visited_set.h"
#include "index/hnsw/vector_space.h"

namespace vectron::index {

// Per-thread buffers for graph searches, reused from one search to the next.
struct GraphSearchScratch {
  // Maximum number of neighbors of a node: 2m, with m at most 256.
  static constexpr size_t kDegreeMax = 512;

  VisitedSet visited;
  LossyVisitedSet lossy_visited;
  CandidatePool pool;
  std::vector<Candidate> starts;  // Start nodes of the next SearchLayer call.
  std::array<Slot, kDegreeMax> slots;
  // For filtered search: neighbors that fail the filter, whose own neighbors are visited instead.
  std::array<Slot, kDegreeMax> intermediates;
  std::array<const std::byte*, kDegreeMax> rows;
  std::array<float, kDegreeMax> distances;
};

// Defines which candidates a search keeps and expands (adaptive ef). The search keeps the `width`
// nearest candidates, plus those almost as near as the `k`-th, up to `width_factor_max` times
// `width` in total. The extra candidates help when hundreds of nodes are almost equally near the
// query. Distances then say little about which node to expand, so a fixed ef would give poor
// recall.
struct Beam {
  size_t width = 0;  // ef
  size_t width_factor_max = 1;
  size_t k = 1;  // At most `width`.
  // A candidate is almost as near as the k-th if
  //   distance - min_distance < distance_ratio * (k-th distance - min_distance).
  // `min_distance` is 0 for all metrics except inner product (see Scorer::DistanceLowerBound).
  float distance_ratio = 1;
  float min_distance = 0;
  // Only this many of the nearest candidates are expanded. The others are merely kept.
  size_t expanded_max = ~size_t{0};
  // For a recall target. If set, it alone decides which candidates are kept and when to stop.
  BeamGrowth* growth = nullptr;

  size_t width_max() const { return growth ? growth->kept_count_max() : width * width_factor_max; }
  // Returns whether the search has reached its recall target, given that it would next expand a
  // node at `distance`.
  bool HasReachedTarget(const CandidatePool& results, float distance) const {
    return growth != nullptr && growth->IsDone(results, distance);
  }
  // Drops the candidates outside the beam from `pool`, whose capacity must be width_max(). Returns
  // the distance that a new candidate must be below.
  float Prune(CandidatePool* pool) const {
    if (growth != nullptr) [[unlikely]] {
      const size_t count = growth->kept_count();
      pool->PruneBeyond(count, -std::numeric_limits<float>::infinity());
      return pool->size() < count ? pool->bound() : (*pool)[count - 1].distance;
    }
    if (width_factor_max == 1 || pool->size() < width) return pool->bound();
    const float near_bound =
        min_distance + distance_ratio * ((*pool)[k - 1].distance - min_distance);
    pool->PruneBeyond(width, near_bound);
    return std::min(std::max((*pool)[width - 1].distance, near_bound), pool->bound());
  }
};

// Prefetches the layer 0 links of a node that is likely to be expanded soon.
inline void PrefetchLinks(const Graph& graph, Slot slot) {
  const auto* links = reinterpret_cast<const std::byte*>(graph.BaseLinks(slot));
  __builtin_prefetch(links);
  __builtin_prefetch(links + 64);
}

// Implements graph search (HNSW paper, algorithms 2 and 5). To hide memory latency, it gathers and
// prefetches all unvisited neighbors of a node before computing the first distance.
//
// Create one searcher per operation, and hold an epoch guard (epoch-based memory reclamation) while
// using it. The searcher ignores nodes whose slot (node id) is at or above `slot_limit`, because
// they were added after the operation started.
//
// Besides the usual HNSW entry point, the graph has "extra entry points": the nodes that are
// farthest from their parents in a spanning tree of the graph. They lead into isolated clusters.
class GraphSearcher {
 public:
  GraphSearcher(const Graph& graph, const Scorer& scorer, uint64_t slot_limit)
      : graph_(graph), scorer_(scorer), slot_limit_(slot_limit) {}

  // Descends from `entry` through the layers above `level` and sets scratch->starts for a search of
  // width `ef`. The start nodes are the best node found and, for the inner product metric, the
  // largest-norm nodes. Returns the best start node.
  Candidate Descend(const PreparedQuery& query, Graph::EntryPoint entry, int level, size_t ef,
                    GraphSearchScratch* scratch) const;

  // Runs a best-first search of `level` from scratch->starts. On layer 0, a search that ends far
  // from the query continues from the extra entry points. Leaves the results in scratch->pool,
  // which is full unless fewer nodes than the beam width were found. Returns false if the
  // request's work budget is exhausted (see base/budget.h).
  bool SearchLayer(const PreparedQuery& query, int level, const Beam& beam,
                   GraphSearchScratch* scratch) const;
  // Appends `slots`, which must be below the slot limit, to scratch->starts.
  void AddStarts(const PreparedQuery& query, std::span<const Slot> slots,
                 GraphSearchScratch* scratch) const;
  // Makes the results of the last search the start nodes of the next one.
  static void StartFromResults(GraphSearchScratch* scratch);

  // Returns `start`, or a nearer extra entry point if `start` is far from the query. Used by
  // filtered searches.
  Candidate ChooseStart(const PreparedQuery& query, Candidate start, size_t ef) const;

 private:
  void AddMaxNormStarts(const PreparedQuery& query, size_t count_max,
                        std::vector<Candidate>* starts) const;
  // Calls visit(candidate) for up to `count_max` extra entry points, but only if `nearest` is far
  // from the query. "Far" means farther than at least one of those entry points is from its parent
  // in the spanning tree.
  template <typename Visit>
  void VisitEntryPoints(const PreparedQuery& query, Candidate nearest, size_t count_max,
                        Visit&& visit) const;
  // Stores the unvisited neighbors of `node` and pointers to their rows (vectors or codes) in
  // `scratch`, and returns their number.
  template <typename Visited, typename Rows>
  size_t GatherNeighbors(Slot node, int level, const Rows& rows, Visited* visited,
                         GraphSearchScratch* scratch) const;
  template <typename Rows>
  void PrefetchNextRows(const CandidatePool& pool, const Rows& rows) const;
  template <bool kIsBaseLayer, typename Visited, typename Rows>
  bool BestFirstSearch(const PreparedQuery& query, int level, const Beam& beam, const Rows& rows,
                       Visited* visited, GraphSearchScratch* scratch) const;

  const Graph& graph_;
  const Scorer& scorer_;
  const uint64_t slot_limit_;
};

}  // namespace vectron::index
