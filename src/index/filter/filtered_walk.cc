#include "index/filter/filtered_walk.h"

#include <algorithm>

#include "index/search_trace.h"

namespace vectron::index {
namespace {

// InlineFilter checks the recent pass rate after the first nodes, and then at this interval.
constexpr size_t kNodesOfMoreProof = 24;
constexpr size_t kPassedPartMin = 5;  // The minimum pass rate is 1/5.
// With fewer matches within two hops of the start, the matches are considered far from the query.
constexpr size_t kAroundMin = 4;
// Number of sampled matches that seed TwoHop. For far matches, up to 1/kSeedSampleDivisor of the
// slots are tested, so that the seeds also cover smaller clusters.
constexpr size_t kSeeds = 16;
constexpr size_t kSeedsFar = 256;
constexpr uint64_t kSeedPart = 16;
static_assert(kSeedsFar < WalkScratch::kDegreeMax);

// Number of sampled matches that seed FloodFill. Up to 1/kFloodSampleDivisor of the slots are
// tested to find them.
constexpr size_t kSprings = 16;
constexpr uint64_t kSpringPart = 32;
// FloodFill succeeds if the ratio of found to expected matches is in this range.
constexpr double kFloodedMin = 0.994;
constexpr double kFloodedMax = 1.1;
// From this ratio on, a border search for the remaining matches is worthwhile, provided that it
// reads at most one link per kBorderDivisor slots.
constexpr double kFloodedMost = 0.97;
constexpr uint64_t kBorderPart = 3;
// Sizes the VisitedFilter of tested slots. It has 64 entries per unit of beam width, so this gives
// 16 per expanded node.
constexpr size_t kNodesPerBeam = 4;
constexpr size_t kAskedBeamMax = 16'384;
constexpr size_t kBatch = 32;  // Number of rows prefetched together.

}  // namespace

// Computes the distances to the first `count` rows in the scratch.
void FilteredWalk::Measure(const Prepared& query, size_t count) {
  SearchTrace::AddCompared(count);
  scorer_.Distances(query, scratch_.rows.data(), count, scratch_.distances.data());
}

void FilteredWalk::Gather(Slot slot, size_t* count) {
  scratch_.slots[*count] = slot;
  scratch_.rows[*count] = scorer_.Row(slot);
  scorer_.Prefetch(scratch_.rows[*count]);
  ++*count;
}

WalkEnd FilteredWalk::Collect(const Prepared& query, Candidate start, const CollectBounds& bounds,
                              CandidatePool* found) {
  CandidatePool& pool = scratch_.pool;
  VisitedSet& visited = scratch_.visited;
  visited.Reset(slot_limit_);
  pool.Reset(bounds.beam_max);
  const Beam& beam = bounds.beam;
  found->Reset(beam.width_max());
  visited.Insert(start.slot);
  pool.Insert(start.distance, start.slot);
  if (filter_.Passes(start.slot)) found->Insert(start.distance, start.slot);

  size_t offered = 0;
  size_t passed = 0;
  size_t next_proof = bounds.nodes_min;
  bool ends = false;  // Set when no more matches are expected.
  Slot node = kNoSlot;
  for (uint32_t expanded = 0; pool.ExpandNext(&node); ++expanded) {
    if (expanded % nodes_per_look_ == 0 && limit_.Passed()) return WalkEnd::kGivenUp;
    const float distance_left = pool[pool.cursor()].distance;
    const float bound = beam.Narrow(found);
    if (distance_left > bound) break;
    if (ends && expanded >= beam.width) {
      if ((*found)[bounds.enough - 1].distance < distance_left) break;
      return WalkEnd::kSparse;
    }
    if (expanded == next_proof) {
      ends = found->size() < beam.width && passed * kPassedPartMin < offered;
      if (ends && found->size() < bounds.enough) return WalkEnd::kSparse;
      offered = passed = 0;
      next_proof += kNodesOfMoreProof;
    }
    size_t count = 0;
    graph_.ForEachMarkedLink(node, 0, [&](Slot neighbour) {
      if (neighbour < slot_limit_ && visited.Insert(neighbour)) Gather(neighbour, &count);
    });
    for (Slot twin = graph_.NextTwin(node); twin != kNoSlot && distance_left < found->bound();
         twin = graph_.NextTwin(twin)) {
      if (filter_.Passes(twin)) found->Insert(distance_left, twin);
    }
    Measure(query, count);
    for (size_t i = 0; i < count; ++i) {
      const float distance = scratch_.distances[i];
      if (!(distance < bound)) continue;
      if (pool.Insert(distance, scratch_.slots[i])) PrefetchLinks(graph_, scratch_.slots[i]);
      ++offered;
      if (!filter_.Passes(scratch_.slots[i])) continue;
      ++passed;
      found->Insert(distance, scratch_.slots[i]);
    }
  }
  found->Shrink(beam.width);
  return WalkEnd::kFinished;
}

void FilteredWalk::MeasureIntoPool(const Prepared& query, size_t count) {
  CandidatePool& pool = scratch_.pool;
  Measure(query, count);
  for (size_t i = 0; i < count; ++i) {
    const Slot slot = scratch_.slots[i];
    if (pool.Insert(scratch_.distances[i], slot)) PrefetchLinks(graph_, slot);
  }
}

WalkEnd FilteredWalk::TwoHop(const Prepared& query, Slot start, const BeamChoice& beam_of) {
  VisitedSet& visited = scratch_.visited;
  visited.Reset(slot_limit_);
  size_t count = GatherTwoHops(start);
  const bool far = count < kAroundMin;
  const Beam beam = beam_of(far);
  if (beam.width == 0) return WalkEnd::kSparse;
  scratch_.pool.Reset(beam.width_max());
  MeasureIntoPool(query, count);

  count = 0;
  if (filter_.Passes(start) && visited.Insert(start)) Gather(start, &count);
  if (far) {
    filter_.Sample(slot_limit_, kSeedsFar, slot_limit_ / kSeedPart, limit_, &seeds_);
  } else {
    filter_.Sample(slot_limit_, kSeeds, limit_, &seeds_);
  }
  for (const Slot seed : seeds_) {
    if (graph_.State(seed) & Graph::kLinked && visited.Insert(seed)) Gather(seed, &count);
  }
  MeasureIntoPool(query, count);
  return ExpandTwoHops(query, beam);
}

WalkEnd FilteredWalk::Flood(const Prepared& query, uint64_t matches, size_t ef,
                            const std::vector<Slot>& springs) {
  scratch_.visited.Reset(slot_limit_);
  scratch_.filter.Reset(std::min<size_t>(matches / kNodesPerBeam, kAskedBeamMax));
  flooded_.clear();
  const double expected = static_cast<double>(matches);
  const auto flooded_max = static_cast<size_t>(expected * kFloodedMax);
  const auto flooded = [&] { return static_cast<double>(flooded_.size()); };
  if (!FloodFrom(springs, flooded_max)) return WalkEnd::kGivenUp;
  if (flooded() < kFloodedMin * expected) {
    filter_.Sample(slot_limit_, kSprings, slot_limit_ / kSpringPart, limit_, &seeds_);
    if (!FloodFrom(seeds_, flooded_max)) return WalkEnd::kGivenUp;
  }
  if (flooded() >= kFloodedMost * expected && flooded() < kFloodedMin * expected) {
    const size_t first = flooded_.size();
    if (!AskBeyondBorder() || !FloodOn(first, flooded_max)) return WalkEnd::kGivenUp;
  }
  if (flooded() < kFloodedMin * expected || flooded_.size() > flooded_max) return WalkEnd::kSparse;

  scratch_.pool.Reset(ef);
  for (size_t first = 0; first < flooded_.size(); first += kBatch) {
    const size_t end = std::min(first + kBatch, flooded_.size());
    size_t gathered = 0;
    for (size_t i = first; i < end; ++i) Gather(flooded_[i], &gathered);
    MeasureIntoPool(query, gathered);
  }
  return ExpandTwoHops(query, {.width = ef});
}

// Appends the matching neighbors of `node` to flooded_.
void FilteredWalk::FloodOver(Slot node) {
  graph_.ForEachLink(node, 0, [&](Slot neighbour) {
    // Most neighbors were already tested and do not match.
    if (neighbour >= slot_limit_ || !scratch_.filter.Insert(neighbour)) return;
    if (scratch_.visited.Contains(neighbour) || !filter_.Passes(neighbour)) return;
    scratch_.visited.Insert(neighbour);
    flooded_.push_back(neighbour);
    PrefetchLinks(graph_, neighbour);
  });
}

bool FilteredWalk::FloodFrom(const std::vector<Slot>& springs, size_t flooded_max) {
  const size_t first = flooded_.size();
  for (const Slot slot : springs) {
    if (graph_.State(slot) & Graph::kLinked && scratch_.visited.Insert(slot)) {
      flooded_.push_back(slot);
    }
  }
  return FloodOn(first, flooded_max);
}

// Expands flooded_[first] onward until no new matches appear or there are more than `flooded_max`.
bool FilteredWalk::FloodOn(size_t first, size_t flooded_max) {
  for (size_t next = first; next < flooded_.size() && flooded_.size() <= flooded_max; ++next) {
    if (next % nodes_per_look_ == 0 && limit_.Passed()) return false;
    FloodOver(flooded_[next]);
  }
  return true;
}

// A match that no other match links to lies on the border of the cluster. Searches for such matches
// among the links of all non-matching neighbors, unless there are too many.
bool FilteredWalk::AskBeyondBorder() {
  std::vector<Slot>& border = seeds_;
  border.clear();
  for (const Slot node : flooded_) {
    graph_.ForEachLink(node, 0, [&](Slot neighbour) {
      if (neighbour < slot_limit_ && scratch_.visited.Insert(neighbour)) {
        border.push_back(neighbour);
      }
    });
  }
  if (border.size() * graph_.degree_max(0) > slot_limit_ / kBorderPart) return true;
  scratch_.filter.Reset(std::min(border.size() / kNodesPerBeam, kAskedBeamMax));
  for (size_t i = 0; i < border.size(); ++i) {
    if (i % nodes_per_look_ == 0 && limit_.Passed()) return false;
    if (i + kBatch < border.size()) PrefetchLinks(graph_, border[i + kBatch]);
    FloodOver(border[i]);
  }
  return true;
}

// Expands the remaining candidates in the pool.
WalkEnd FilteredWalk::ExpandTwoHops(const Prepared& query, const Beam& beam) {
  Slot node = kNoSlot;
  for (uint32_t expanded = 1; scratch_.pool.ExpandNext(&node); ++expanded) {
    if (expanded % nodes_per_look_ == 0 && limit_.Passed()) return WalkEnd::kGivenUp;
    const size_t count = GatherTwoHops(node);
    MeasureIntoPool(query, count);
    beam.Narrow(&scratch_.pool);
  }
  scratch_.pool.Shrink(beam.width);
  return WalkEnd::kFinished;
}

// A non-matching node is marked visited once its links have been followed. One that is two hops
// away is not marked, because it may be a direct neighbor of another node.
size_t FilteredWalk::GatherTwoHops(Slot node) {
  VisitedSet& visited = scratch_.visited;
  const uint32_t degree = graph_.degree_max(0);
  size_t count = 0;
  size_t between_count = 0;
  graph_.ForEachMarkedLink(node, 0, [&](Slot neighbour) {
    if (neighbour >= slot_limit_ || visited.Contains(neighbour)) return;
    if (filter_.Passes(neighbour)) {
      visited.Insert(neighbour);
      Gather(neighbour, &count);
    } else {
      scratch_.between[between_count++] = neighbour;
      PrefetchLinks(graph_, neighbour);
    }
  });
  for (size_t b = 0; b < between_count && count < degree; ++b) {
    visited.Insert(scratch_.between[b]);
    // One matching duplicate represents the whole chain, since all have the same vector.
    Slot twin = graph_.NextTwin(scratch_.between[b]);
    while (twin != kNoSlot && !filter_.Passes(twin)) twin = graph_.NextTwin(twin);
    if (twin < slot_limit_ && visited.Insert(twin)) Gather(twin, &count);
    const std::atomic<Slot>* links = graph_.BaseLinks(scratch_.between[b]);
    for (uint32_t i = 0; i < degree && count < degree; ++i) {
      const Slot neighbour = links[i].load(std::memory_order_acquire);
      if (neighbour == kNoSlot) break;
      if (neighbour >= slot_limit_ || visited.Contains(neighbour)) continue;
      if (!filter_.Passes(neighbour)) continue;
      visited.Insert(neighbour);
      Gather(neighbour, &count);
    }
  }
  return count;
}

}  // namespace vectron::index
