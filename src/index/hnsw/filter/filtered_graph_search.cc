#include "index/hnsw/filter/filtered_graph_search.h"

#include <algorithm>

#include "index/common/search_trace.h"

namespace vectron::index {
namespace {

// The pass rate is the fraction of recent candidates that passed the filter. InlineFilter first
// checks it after InlineFilterParams::nodes_min node expansions, and then at this interval.
constexpr size_t kPassRateCheckInterval = 24;
constexpr size_t kPassRateDivisor = 5;  // The minimum pass rate is 1/5.
// A match is a node that passes the filter. If fewer than this many matches lie within two hops of
// the start node, the matches are considered far from the query.
constexpr size_t kNearbyMatchesMin = 4;
// TwoHop adds kSeeds sampled matches to its initial candidates. If the matches are far from the
// query, it samples kSeedsFar instead, so that even small clusters of matches get a seed. To find
// that many, it tests up to 1/kSeedSampleDivisor of the index's slots against the filter.
constexpr size_t kSeeds = 16;
constexpr size_t kSeedsFar = 256;
constexpr uint64_t kSeedSampleDivisor = 16;
static_assert(kSeedsFar < GraphSearchScratch::kDegreeMax);

}  // namespace

// Computes the distances to the first `count` vectors in `scratch_.rows`.
void FilteredGraphSearch::ComputeDistances(const PreparedQuery& query, size_t count) {
  SearchTrace::AddCompared(count);
  scorer_.Distances(query, scratch_.rows.data(), count, scratch_.distances.data());
}

void FilteredGraphSearch::Gather(Slot slot, size_t* count) {
  scratch_.slots[*count] = slot;
  scratch_.rows[*count] = scorer_.Row(slot);
  scorer_.Prefetch(scratch_.rows[*count]);
  ++*count;
}

TraversalResult FilteredGraphSearch::InlineFilter(const PreparedQuery& query, Candidate start,
                                                  const InlineFilterParams& params,
                                                  CandidatePool* found) {
  CandidatePool& pool = scratch_.pool;
  VisitedSet& visited = scratch_.visited;
  visited.Reset(slot_limit_);
  pool.Reset(params.pool_capacity);
  const Beam& beam = params.beam;
  found->Reset(beam.width_max());
  visited.Insert(start.slot);
  pool.Insert(start.distance, start.slot);
  if (filter_.Passes(start.slot)) found->Insert(start.distance, start.slot);

  size_t tested = 0;
  size_t passed = 0;
  size_t next_check = params.nodes_min;
  bool matches_exhausted = false;  // Set when no more matches are expected.
  Slot node = kNoSlot;
  for (uint32_t expanded = 0; pool.ExpandNext(&node); ++expanded) {
    if (!ChargeWork(work::kRecord)) return TraversalResult::kAborted;
    const float candidate_distance = pool[pool.cursor()].distance;
    const float bound = beam.Prune(found);
    if (candidate_distance > bound || beam.HasReachedTarget(*found, candidate_distance)) break;
    if (matches_exhausted && expanded >= beam.width) {
      if ((*found)[params.matches_min - 1].distance < candidate_distance) break;
      return TraversalResult::kNeedsFallback;
    }
    if (expanded == next_check) {
      matches_exhausted = found->size() < beam.width && passed * kPassRateDivisor < tested;
      if (matches_exhausted && found->size() < params.matches_min)
        return TraversalResult::kNeedsFallback;
      tested = passed = 0;
      next_check += kPassRateCheckInterval;
    }
    size_t count = 0;
    graph_.ForEachRawLink(node, 0, [&](Slot neighbor) {
      if (neighbor < slot_limit_ && visited.Insert(neighbor)) Gather(neighbor, &count);
    });
    for (Slot duplicate = graph_.NextDuplicate(node);
         duplicate != kNoSlot && candidate_distance < found->bound();
         duplicate = graph_.NextDuplicate(duplicate)) {
      if (filter_.Passes(duplicate)) found->Insert(candidate_distance, duplicate);
    }
    ComputeDistances(query, count);
    for (size_t i = 0; i < count; ++i) {
      const float distance = scratch_.distances[i];
      if (!(distance < bound)) continue;
      if (pool.Insert(distance, scratch_.slots[i])) PrefetchLinks(graph_, scratch_.slots[i]);
      ++tested;
      if (!filter_.Passes(scratch_.slots[i])) continue;
      ++passed;
      found->Insert(distance, scratch_.slots[i]);
    }
  }
  found->Shrink(beam.width);
  return TraversalResult::kFinished;
}

void FilteredGraphSearch::ScoreAndInsert(const PreparedQuery& query, size_t count) {
  CandidatePool& pool = scratch_.pool;
  ComputeDistances(query, count);
  for (size_t i = 0; i < count; ++i) {
    const Slot slot = scratch_.slots[i];
    if (pool.Insert(scratch_.distances[i], slot)) PrefetchLinks(graph_, slot);
  }
}

TraversalResult FilteredGraphSearch::TwoHop(const PreparedQuery& query, Slot start,
                                            const BeamChooser& choose_beam) {
  VisitedSet& visited = scratch_.visited;
  visited.Reset(slot_limit_);
  size_t count = GatherTwoHops(start);
  const bool far = count < kNearbyMatchesMin;
  const Beam beam = choose_beam(far);
  if (beam.width == 0) return TraversalResult::kNeedsFallback;
  scratch_.pool.Reset(beam.width_max());
  ScoreAndInsert(query, count);

  count = 0;
  if (filter_.Passes(start) && visited.Insert(start)) Gather(start, &count);
  if (far) {
    filter_.Sample(slot_limit_, kSeedsFar, slot_limit_ / kSeedSampleDivisor, &seeds_);
  } else {
    filter_.Sample(slot_limit_, kSeeds, &seeds_);
  }
  for (const Slot seed : seeds_) {
    if (graph_.State(seed) & Graph::kIndexed && visited.Insert(seed)) Gather(seed, &count);
  }
  ScoreAndInsert(query, count);
  return ExpandTwoHops(query, beam);
}

// Expands the remaining candidates in the pool.
TraversalResult FilteredGraphSearch::ExpandTwoHops(const PreparedQuery& query, const Beam& beam) {
  Slot node = kNoSlot;
  CandidatePool& pool = scratch_.pool;
  while (pool.ExpandNext(&node) && !beam.HasReachedTarget(pool, pool[pool.cursor()].distance)) {
    if (!ChargeWork(work::kRecord)) return TraversalResult::kAborted;
    const size_t count = GatherTwoHops(node);
    ScoreAndInsert(query, count);
    beam.Prune(&pool);
  }
  pool.Shrink(beam.width);
  return TraversalResult::kFinished;
}

// A non-matching node is marked visited once its links have been followed. A non-matching node that
// is two hops away is not marked, because it may be a direct neighbor of another node.
size_t FilteredGraphSearch::GatherTwoHops(Slot node) {
  VisitedSet& visited = scratch_.visited;
  const uint32_t degree = graph_.degree_max(0);
  size_t count = 0;
  size_t intermediate_count = 0;
  graph_.ForEachRawLink(node, 0, [&](Slot neighbor) {
    if (neighbor >= slot_limit_ || visited.Contains(neighbor)) return;
    if (filter_.Passes(neighbor)) {
      visited.Insert(neighbor);
      Gather(neighbor, &count);
    } else {
      scratch_.intermediates[intermediate_count++] = neighbor;
      PrefetchLinks(graph_, neighbor);
    }
  });
  for (size_t b = 0; b < intermediate_count && count < degree; ++b) {
    visited.Insert(scratch_.intermediates[b]);
    // Nodes with identical vectors form a chain of duplicates. It is enough to gather the first one
    // that matches.
    Slot duplicate = graph_.NextDuplicate(scratch_.intermediates[b]);
    while (duplicate != kNoSlot && !filter_.Passes(duplicate))
      duplicate = graph_.NextDuplicate(duplicate);
    if (duplicate < slot_limit_ && visited.Insert(duplicate)) Gather(duplicate, &count);
    const std::atomic<Slot>* links = graph_.BaseLinks(scratch_.intermediates[b]);
    for (uint32_t i = 0; i < degree && count < degree; ++i) {
      const Slot neighbor = links[i].load(std::memory_order_acquire);
      if (neighbor == kNoSlot) break;
      if (neighbor >= slot_limit_ || visited.Contains(neighbor)) continue;
      if (!filter_.Passes(neighbor)) continue;
      visited.Insert(neighbor);
      Gather(neighbor, &count);
    }
  }
  return count;
}

}  // namespace vectron::index
