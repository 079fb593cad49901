#include "index/hnsw/graph/graph_search.h"

#include <algorithm>
#include <limits>
#include <type_traits>
#include <utility>

#include "index/common/search_trace.h"

namespace vectron::index {
namespace {

// A row is a node's stored vector or quantized code. In benchmarks, PrefetchNextRows helped only
// for rows up to this size.
constexpr size_t kPrefetchRowBytesMax = 256;

// A greedy descent can get stuck in one cluster and miss nearer nodes in an adjacent cluster, so
// searches with a large ef descend with an ef above 1. Searches with a small ef descend greedily,
// because a wider descent would dominate their cost.
constexpr size_t kDescentEfMax = 8;
constexpr size_t kDescentEfDivisor = 8;

// The extra entry points are the nodes that are farthest from their parents in the graph's spanning
// tree. Visiting them roughly doubles the cost of a search, so a search visits them only if its
// best result is farther from the query than one of these nodes is from its parent. Their number is
// limited to a small fraction of all nodes. That keeps this distance threshold high, so most
// searches skip them.
constexpr size_t kEntryPointsPerEf = 16;
constexpr uint64_t kNodesPerEntryPoint = 32;

// Returns the width for which to size a LossyVisitedSet.
size_t ExpectedWidth(const Beam& beam) { return beam.growth ? 4 * beam.width : beam.width; }

// Moves those of the first `count` slots and distances that are nearer than `bound` to the front,
// and returns their number. Branch-free, because which ones they are is unpredictable.
size_t KeepNearerThan(float bound, size_t count, GraphSearchScratch* scratch) {
  size_t near_count = 0;
  for (size_t i = 0; i < count; ++i) {
    const float distance = scratch->distances[i];
    scratch->distances[near_count] = distance;
    scratch->slots[near_count] = scratch->slots[i];
    near_count += static_cast<size_t>(!(distance >= bound));
  }
  return near_count;
}

}  // namespace

template <typename Visit>
void GraphSearcher::VisitEntryPoints(const PreparedQuery& query, Candidate nearest,
                                     size_t count_max, Visit&& visit) const {
  constexpr size_t kPrefetchDistance = 8;
  const EntryPointSet& entry_points = graph_.extra_entry_points();
  const size_t count =
      std::min<size_t>({count_max, entry_points.size(), slot_limit_ / kNodesPerEntryPoint});
  if (count == 0) return;
  if (scorer_.ComparableDistance(query, nearest.slot, nearest.distance) <=
      entry_points[count - 1].distance)
    return;
  for (size_t rank = 0; rank < count; ++rank) {
    const Slot prefetch_slot = entry_points[std::min(rank + kPrefetchDistance, count - 1)].slot;
    if (prefetch_slot < slot_limit_) scorer_.Prefetch(scorer_.Row(prefetch_slot));
    const Slot slot = entry_points[rank].slot;
    if (slot < slot_limit_) visit(Candidate{scorer_.Distance(query, slot), slot});
  }
  SearchTrace::AddCompared(count);
}

Candidate GraphSearcher::ChooseStart(const PreparedQuery& query, Candidate start, size_t ef) const {
  // Use fewer entry points than BestFirstSearch does. A start node is farther from the query than a
  // search result, so the entry points are visited more often here.
  VisitEntryPoints(query, start, ef * kEntryPointsPerEf / 4, [&](Candidate candidate) {
    if (Nearer(candidate, start)) start = candidate;
  });
  return start;
}

Candidate GraphSearcher::Descend(const PreparedQuery& query, Graph::EntryPoint entry, int level,
                                 size_t ef, GraphSearchScratch* scratch) const {
  const size_t descent_ef = std::clamp<size_t>(ef / kDescentEfDivisor, 1, kDescentEfMax);
  scratch->starts.assign(1, {scorer_.Distance(query, entry.slot), entry.slot});
  for (int l = entry.level; l > level; --l) {
    SearchLayer(query, l, {.width = descent_ef}, scratch);
    scratch->starts.assign(1, scratch->pool[0]);
  }
  if (level == 0 && query.node_norm == 0) AddMaxNormStarts(query, ef, &scratch->starts);
  return *std::min_element(scratch->starts.begin(), scratch->starts.end(), Nearer);
}

// For the dot metric: appends to `starts` the nodes with a much larger norm than the first start.
void GraphSearcher::AddMaxNormStarts(const PreparedQuery& query, size_t count_max,
                                     std::vector<Candidate>* starts) const {
  const EntryPointSet& max_norm_nodes = graph_.max_norm_nodes();
  const size_t count = std::min(count_max, max_norm_nodes.size());
  if (count == 0) return;
  const double norm_min = Scorer::kSimilarNormRatio * scorer_.Norm(starts->front().slot);
  for (size_t rank = 0; rank < count; ++rank) {
    const auto [norm, slot] = max_norm_nodes[rank];
    if (norm < norm_min) break;
    if (slot < slot_limit_) starts->push_back({scorer_.Distance(query, slot), slot});
  }
  SearchTrace::AddCompared(starts->size() - 1);
}

void GraphSearcher::AddStarts(const PreparedQuery& query, std::span<const Slot> slots,
                              GraphSearchScratch* scratch) const {
  while (!slots.empty()) {
    const size_t count = std::min(slots.size(), scratch->rows.size());
    for (size_t i = 0; i < count; ++i) {
      scratch->rows[i] = scorer_.Row(slots[i]);
      scorer_.Prefetch(scratch->rows[i]);
    }
    scorer_.Distances(query, scratch->rows.data(), count, scratch->distances.data());
    scorer_.AdjustForNorms(query, slots.data(), count, scratch->distances.data());
    for (size_t i = 0; i < count; ++i) scratch->starts.push_back({scratch->distances[i], slots[i]});
    slots = slots.subspan(count);
  }
}

void GraphSearcher::StartFromResults(GraphSearchScratch* scratch) {
  scratch->starts.clear();
  for (size_t i = 0; i < scratch->pool.size(); ++i) scratch->starts.push_back(scratch->pool[i]);
}

// Tracks visited nodes in the smaller of two structures: a VisitedSet, which has one bit per slot,
// or a LossyVisitedSet, which is sized by ef.
bool GraphSearcher::SearchLayer(const PreparedQuery& query, int level, const Beam& beam,
                                GraphSearchScratch* scratch) const {
  return scorer_.WithRows([&](const auto& rows) {
    VisitedSet* const exact_visited = &scratch->visited;
    if (level > 0) return BestFirstSearch<false>(query, level, beam, rows, exact_visited, scratch);
    if (LossyVisitedSet::BytesOf(ExpectedWidth(beam)) >= slot_limit_ / 8) {
      return BestFirstSearch<true>(query, level, beam, rows, exact_visited, scratch);
    }
    return BestFirstSearch<true>(query, level, beam, rows, &scratch->lossy_visited, scratch);
  });
}

template <typename Visited, typename Rows>
size_t GraphSearcher::GatherNeighbors(Slot node, int level, const Rows& rows, Visited* visited,
                                      GraphSearchScratch* scratch) const {
  size_t count = 0;
  graph_.ForEachRawLink(node, level, [&](Slot neighbor) {
    if (neighbor >= slot_limit_) return;
    // Branch-free, because whether a neighbor is new is unpredictable.
    scratch->slots[count] = neighbor;
    count += static_cast<size_t>(visited->Insert(neighbor));
  });
  for (size_t i = 0; i < count; ++i) {
    const std::byte* row = rows.Row(scratch->slots[i]);
    rows.Prefetch(row);
    scratch->rows[i] = row;
  }
  return count;
}

// Prefetches the rows of all neighbors of the node most likely to be expanded next. Most of them
// are unvisited and will be needed. The loads overlap with the current distance computations.
template <typename Rows>
void GraphSearcher::PrefetchNextRows(const CandidatePool& pool, const Rows& rows) const {
  Slot next = kNoSlot;
  pool.PeekNext(1, [&](Slot slot) { next = slot; });
  if (next == kNoSlot) return;
  graph_.ForEachRawLink(next, 0, [&](Slot neighbor) {
    if (neighbor < slot_limit_) rows.Prefetch(rows.Row(neighbor));
  });
}

template <bool kIsBaseLayer, typename Visited, typename Rows>
bool GraphSearcher::BestFirstSearch(const PreparedQuery& query, int level, const Beam& beam,
                                    const Rows& rows, Visited* visited,
                                    GraphSearchScratch* scratch) const {
  constexpr uint32_t kNodesPerBudgetCheck = 64;
  constexpr size_t kStartsPrefetched = 8;
  // LossyVisitedSet is used only when the index is much larger than the CPU caches.
  constexpr bool kIsLarge = std::is_same_v<Visited, LossyVisitedSet>;
  const bool prefetch_next_rows = kIsLarge && scorer_.row_bytes() <= kPrefetchRowBytesMax;
  CandidatePool& pool = scratch->pool;
  visited->Reset(kIsLarge ? ExpectedWidth(beam) : slot_limit_);
  pool.Reset(beam.width_max());
  for (const Candidate& start : scratch->starts) {
    if (visited->Insert(start.slot)) pool.Insert(start.distance, start.slot);
  }
  if (kIsBaseLayer)
    pool.PeekNext(kStartsPrefetched, [this](Slot slot) { PrefetchLinks(graph_, slot); });

  uint64_t compared_count = 0;
  bool entry_points_pending = kIsBaseLayer;
  for (uint32_t expanded = 1;; ++expanded) {
    const float bound = beam.Prune(&pool);
    Slot node = kNoSlot;
    if (!pool.ExpandNext(&node) || pool.cursor() >= beam.expanded_max ||
        beam.HasReachedTarget(pool, pool[pool.cursor()].distance)) {
      if (!std::exchange(entry_points_pending, false)) break;
      VisitEntryPoints(query, pool[0], beam.width * kEntryPointsPerEf, [&](Candidate candidate) {
        if (candidate.distance < bound && visited->Insert(candidate.slot))
          pool.InsertUnique(candidate.distance, candidate.slot);
      });
      continue;
    }
    if (expanded % kNodesPerBudgetCheck == 0 && !ChargeWork(kNodesPerBudgetCheck * work::kRecord))
      return false;
    const size_t count = GatherNeighbors(node, kIsBaseLayer ? 0 : level, rows, visited, scratch);
    compared_count += count;
    if (prefetch_next_rows) PrefetchNextRows(pool, rows);
    scorer_.Distances(query, scratch->rows.data(), count, scratch->distances.data());
    scorer_.AdjustForNorms(query, scratch->slots.data(), count, scratch->distances.data());
    const size_t near_count = KeepNearerThan(bound, count, scratch);
    for (size_t i = 0; i < near_count; ++i) {
      const Candidate candidate{scratch->distances[i], scratch->slots[i]};
      // LossyVisitedSet can evict slots, so the node may already be in the pool.
      const bool inserted = kIsLarge ? pool.InsertUnique(candidate.distance, candidate.slot)
                                     : pool.Insert(candidate.distance, candidate.slot);
      // The node may be expanded next, and loading its neighbor list is the slowest step.
      if (kIsBaseLayer && inserted) PrefetchLinks(graph_, candidate.slot);
    }
  }
  pool.Shrink(beam.width);
  SearchTrace::AddCompared(compared_count);
  return true;
}

}  // namespace vectron::index
