#include "index/filter/filtered_graph_search.h"

#include <algorithm>

#include "index/search_trace.h"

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

// Number of sampled matches that seed FloodFill. Up to 1/kFloodSampleDivisor of the slots are
// tested to find them.
constexpr size_t kFloodSeeds = 16;
constexpr uint64_t kFloodSampleDivisor = 32;
// FloodFill succeeds if the ratio of found to expected matches is in this range.
constexpr double kReachedRatioMin = 0.994;
constexpr double kReachedRatioMax = 1.1;
// If FloodFill finds too few matches but the ratio is at least this high, SearchBorder looks for
// the remaining matches.
constexpr double kBorderSearchRatioMin = 0.97;
// SearchBorder gives up if it would have to read more than (slot count / kBorderDivisor) links.
constexpr uint64_t kBorderDivisor = 3;
// FloodFill records the tested slots in a LossyVisitedSet, and needs 16 entries for each node that
// it will expand. LossyVisitedSet::Reset(ef) allocates 64 * ef entries, so FloodFill passes the
// number of those nodes divided by 4, but at most kVisitedEfMax.
constexpr size_t kNodesPerVisitedEf = 4;
constexpr size_t kVisitedEfMax = 16'384;
constexpr size_t kBatch = 32;  // Number of vectors prefetched together.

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
    if (candidate_distance > bound) break;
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

TraversalResult FilteredGraphSearch::FloodFill(const PreparedQuery& query, uint64_t matches,
                                               size_t ef, const std::vector<Slot>& flood_seeds) {
  scratch_.visited.Reset(slot_limit_);
  scratch_.lossy_visited.Reset(std::min<size_t>(matches / kNodesPerVisitedEf, kVisitedEfMax));
  reached_.clear();
  const double expected = static_cast<double>(matches);
  const auto reached_max = static_cast<size_t>(expected * kReachedRatioMax);
  const auto reached_count = [&] { return static_cast<double>(reached_.size()); };
  if (!FloodFrom(flood_seeds, reached_max)) return TraversalResult::kAborted;
  if (reached_count() < kReachedRatioMin * expected) {
    filter_.Sample(slot_limit_, kFloodSeeds, slot_limit_ / kFloodSampleDivisor, &seeds_);
    if (!FloodFrom(seeds_, reached_max)) return TraversalResult::kAborted;
  }
  if (reached_count() >= kBorderSearchRatioMin * expected &&
      reached_count() < kReachedRatioMin * expected) {
    const size_t first = reached_.size();
    if (!SearchBorder() || !ContinueFlood(first, reached_max)) return TraversalResult::kAborted;
  }
  if (reached_count() < kReachedRatioMin * expected || reached_.size() > reached_max)
    return TraversalResult::kNeedsFallback;

  scratch_.pool.Reset(ef);
  for (size_t first = 0; first < reached_.size(); first += kBatch) {
    const size_t end = std::min(first + kBatch, reached_.size());
    size_t candidate_count = 0;
    for (size_t i = first; i < end; ++i) Gather(reached_[i], &candidate_count);
    ScoreAndInsert(query, candidate_count);
  }
  return ExpandTwoHops(query, {.width = ef});
}

// Appends the matching neighbors of `node` to reached_.
void FilteredGraphSearch::FloodNeighbors(Slot node) {
  graph_.ForEachLink(node, 0, [&](Slot neighbor) {
    // Most neighbors were already tested and do not match.
    if (neighbor >= slot_limit_ || !scratch_.lossy_visited.Insert(neighbor)) return;
    if (scratch_.visited.Contains(neighbor) || !filter_.Passes(neighbor)) return;
    scratch_.visited.Insert(neighbor);
    reached_.push_back(neighbor);
    PrefetchLinks(graph_, neighbor);
  });
}

bool FilteredGraphSearch::FloodFrom(const std::vector<Slot>& flood_seeds, size_t reached_max) {
  const size_t first = reached_.size();
  for (const Slot slot : flood_seeds) {
    if (graph_.State(slot) & Graph::kIndexed && scratch_.visited.Insert(slot)) {
      reached_.push_back(slot);
    }
  }
  return ContinueFlood(first, reached_max);
}

// Expands the nodes in reached_, starting at index `first`, until no new matches appear or more
// than `reached_max` have been found.
bool FilteredGraphSearch::ContinueFlood(size_t first, size_t reached_max) {
  for (size_t next = first; next < reached_.size() && reached_.size() <= reached_max; ++next) {
    if (!ChargeWork(work::kRecord)) return false;
    FloodNeighbors(reached_[next]);
  }
  return true;
}

// The flood fill misses a match if no other match links to it, which happens on the border of a
// cluster of matches. This function looks for such matches by following the links of the cluster's
// non-matching neighbors. It does nothing if there are too many of those neighbors.
bool FilteredGraphSearch::SearchBorder() {
  std::vector<Slot>& border = seeds_;
  border.clear();
  for (const Slot node : reached_) {
    graph_.ForEachLink(node, 0, [&](Slot neighbor) {
      if (neighbor < slot_limit_ && scratch_.visited.Insert(neighbor)) {
        border.push_back(neighbor);
      }
    });
  }
  if (border.size() * graph_.degree_max(0) > slot_limit_ / kBorderDivisor) return true;
  scratch_.lossy_visited.Reset(std::min(border.size() / kNodesPerVisitedEf, kVisitedEfMax));
  for (size_t i = 0; i < border.size(); ++i) {
    if (!ChargeWork(work::kRecord)) return false;
    if (i + kBatch < border.size()) PrefetchLinks(graph_, border[i + kBatch]);
    FloodNeighbors(border[i]);
  }
  return true;
}

// Expands the remaining candidates in the pool.
TraversalResult FilteredGraphSearch::ExpandTwoHops(const PreparedQuery& query, const Beam& beam) {
  Slot node = kNoSlot;
  while (scratch_.pool.ExpandNext(&node)) {
    if (!ChargeWork(work::kRecord)) return TraversalResult::kAborted;
    const size_t count = GatherTwoHops(node);
    ScoreAndInsert(query, count);
    beam.Prune(&scratch_.pool);
  }
  scratch_.pool.Shrink(beam.width);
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
