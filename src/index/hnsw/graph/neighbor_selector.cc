#include "index/hnsw/graph/neighbor_selector.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>

#include "base/random.h"

namespace vectron::index {
namespace {

// Returns the pruning factor alpha, as in DiskANN's RobustPrune: 1.1, or its square for squared
// distances. A candidate c is occluded, and dropped, if an already selected neighbor s has
// alpha * distance(s, c) < distance(node, c).
float AlphaOf(const Scorer& scorer) { return scorer.is_squared() ? 1.21f : 1.1f; }

// Number of further candidates that SelectWithReplacement examines after the neighbor list is full.
constexpr size_t kOverflowCandidatesMax = 8;

}  // namespace

void NeighborSelector::ComputeCandidates(const Scorer& scorer, Slot origin,
                                         LinkScratch* scratch) const {
  const std::vector<Slot>& neighbors = scratch->neighbors;
  scratch->rows.clear();
  for (const Slot slot : neighbors) {
    scratch->rows.push_back(scorer.Row(slot));
    scorer.Prefetch(scratch->rows.back());
  }
  scratch->distances.resize(neighbors.size());
  scorer.PrepareNode(origin, &scratch->origin);
  scorer.Distances(scratch->origin, scratch->rows.data(), neighbors.size(),
                   scratch->distances.data());
  scorer.AdjustForNorms(scratch->origin, neighbors.data(), neighbors.size(),
                        scratch->distances.data());
  scratch->candidates.clear();
  for (size_t i = 0; i < neighbors.size(); ++i) {
    scratch->candidates.push_back({scratch->distances[i], neighbors[i]});
  }
  std::sort(scratch->candidates.begin(), scratch->candidates.end(),
            [](const Candidate& a, const Candidate& b) { return Nearer(a, b); });
}

void NeighborSelector::PreferLive(std::vector<Candidate>* candidates) const {
  const auto is_live = [&](const Candidate& candidate) { return live_.Test(candidate.slot); };
  if (std::all_of(candidates->begin(), candidates->end(), is_live)) return;  // Saves an allocation.
  const auto first_dead = std::stable_partition(candidates->begin(), candidates->end(), is_live);
  const auto live_count = static_cast<size_t>(first_dead - candidates->begin());
  if (live_count >= graph_.m()) candidates->erase(first_dead, candidates->end());
}

bool NeighborSelector::CodesAreTooNoisy(const Scorer& scorer, Slot slot,
                                        LinkScratch* scratch) const {
  constexpr size_t kSampleSize = 16;
  // The fraction of the true nearest candidates that a search on quantized codes may miss. A miss
  // costs little, because the next candidate is nearly as good a neighbor.
  const double loss_max = scorer.uses_low_bit_codes() ? 0.1 : 0.02;
  if (scorer.uses_floats() || scorer.IsLossless()) return false;
  const std::vector<Candidate>& candidates = scratch->candidates;
  const size_t count = std::min(candidates.size(), kSampleSize);
  if (count == 0) return false;
  // Low-bit codes are always noisy, but searches make up for a rougher graph with a wider beam, and
  // the floats are usually on disk. So read them only if even the farthest candidate is much nearer
  // than the centroid, in a tight cluster or after the data has drifted.
  constexpr double kTightCosineMin = 0.95;
  if (scorer.uses_low_bit_codes() &&
      scorer.ResidualCosine(scratch->node, candidates.back().slot) < kTightCosineMin) {
    scorer.RecordFallback(false);
    return false;
  }
  const Scorer floats = scorer.WithFloats();
  std::array<const std::byte*, kSampleSize> rows;
  std::array<float, kSampleSize> quantized;
  std::array<float, kSampleSize> exact;
  std::array<Slot, kSampleSize> slots;
  for (size_t i = 0; i < count; ++i) {
    rows[i] = floats.Row(candidates[i].slot);
    floats.Prefetch(rows[i]);
    quantized[i] = static_cast<float>(scorer.ToHitDistance(candidates[i].distance));
    slots[i] = candidates[i].slot;
  }
  floats.PrepareNode(slot, &scratch->origin);
  floats.Distances(scratch->origin, rows.data(), count, exact.data());
  floats.AdjustForNorms(scratch->origin, slots.data(), count, exact.data());
  const QuantizationNoise noise(exact.data(), quantized.data(), count);
  const double bound = scorer.ToHitDistance(scratch->graph_search.pool.bound());
  bool needs_fallback = noise.ExpectedRecallLoss(exact.data(), count, bound) > loss_max;
  // Selection depends on ratios of distances, so also limit the relative error.
  const double noise_max = floats.is_squared() ? 0.25 : 0.125;
  const double sum = std::accumulate(exact.begin(), exact.begin() + count, 0.0);
  // If the vectors are much closer together than one quantization step, their quantized distances
  // are all equal. The error is then as large as the exact distances, but shows up in its mean (the
  // bias) and not in its standard deviation. So use the larger of the two.
  const double typical_error = std::max(noise.deviation(), std::abs(noise.bias()));
  needs_fallback = needs_fallback || typical_error * static_cast<double>(count) > noise_max * sum;
  scorer.RecordFallback(needs_fallback);
  return needs_fallback;
}

bool NeighborSelector::IsDuplicate(const Scorer& scorer, const Candidate& candidate) const {
  const bool has_rounding_error =
      scorer.space().metric() == Metric::kCosine && scorer.uses_floats();
  return candidate.distance <= (has_rounding_error ? 1e-6f : 0.0f);
}

// Keeps at most `duplicates_max` duplicates, chosen at random. A duplicate is a candidate with the
// same vector as the node whose neighbors are being selected. Duplicates sort first and never
// occlude each other. Without a limit, the nodes in a large set of duplicates would link only to
// each other, and searches could neither enter nor leave that set.
void NeighborSelector::LimitDuplicates(const Scorer& scorer, size_t duplicates_max,
                                       std::vector<Candidate>* candidates) const {
  size_t count = 0;
  while (count < candidates->size() && IsDuplicate(scorer, (*candidates)[count])) ++count;
  if (count <= duplicates_max) return;
  Random random(candidates->front().slot * uint64_t{0x9e3779b9} + candidates->back().slot);
  for (size_t i = 0; i < duplicates_max; ++i) {
    std::swap((*candidates)[i], (*candidates)[i + random.Below(count - i)]);
  }
  candidates->erase(candidates->begin() + static_cast<ptrdiff_t>(duplicates_max),
                    candidates->begin() + static_cast<ptrdiff_t>(count));
}

void NeighborSelector::SelectTreeEdges(Slot slot, LinkScratch* scratch) const {
  scratch->selected.clear();
  std::erase_if(scratch->candidates, [&](const Candidate& candidate) {
    if (!graph_.IsTreeEdge(slot, candidate.slot)) return false;
    scratch->selected.push_back(candidate.slot);
    return true;
  });
}

void NeighborSelector::SelectForNewNode(const Scorer& scorer, size_t count_max,
                                        LinkScratch* scratch) const {
  std::vector<Slot>& selected = scratch->selected;
  selected.clear();
  LimitDuplicates(scorer, count_max / 2, &scratch->candidates);
  AddUnoccluded(scorer, {1.0f, count_max}, scratch);
  if (selected.size() == count_max) return;
  std::erase_if(scratch->candidates, [&](const Candidate& candidate) {
    return std::ranges::contains(selected, candidate.slot);
  });
  AddUnoccluded(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighborSelector::SelectFromPartlySorted(const Scorer& scorer, size_t count_max,
                                              LinkScratch* scratch) const {
  std::vector<Slot>& selected = scratch->selected;
  std::vector<Candidate>& candidates = scratch->candidates;
  selected.clear();
  LimitDuplicates(scorer, count_max / 2, &candidates);
  RemainingCandidates& remaining = scratch->remaining;
  remaining.Reset(scorer, candidates);
  while (!remaining.empty()) {
    selected.push_back(remaining.TakeNearest());
    if (selected.size() == count_max) return;
    remaining.DropOccluded(scorer, selected.back(), 1.0f, &scratch->current_candidate);
  }
  candidates.resize(std::min(candidates.size(), kSortedFactor * count_max));
  std::erase_if(candidates, [&](const Candidate& candidate) {
    return std::ranges::contains(selected, candidate.slot);
  });
  AddUnoccluded(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighborSelector::Select(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const {
  LimitDuplicates(scorer, count_max / 2, &scratch->candidates);
  AddUnoccluded(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighborSelector::SelectWithReplacement(const Scorer& scorer, size_t count_max,
                                             LinkScratch* scratch) const {
  LimitDuplicates(scorer, count_max / 2, &scratch->candidates);
  std::vector<Slot>& selected = scratch->selected;
  std::vector<uint8_t>& dominated = scratch->dominated;
  RemainingCandidates& remaining = scratch->remaining;
  const auto drop_occluded_by = [&](Slot slot) {
    remaining.DropOccluded(scorer, slot, AlphaOf(scorer), &scratch->current_candidate);
  };
  remaining.Reset(scorer, scratch->candidates);
  std::for_each(selected.begin(), selected.end(), drop_occluded_by);
  dominated.assign(selected.size(), 0);
  for (size_t overflow_count = 0; !remaining.empty() && overflow_count < kOverflowCandidatesMax;) {
    const bool is_dominated = remaining.IsFirstDominated();
    const Slot slot = remaining.TakeFirst();
    if (selected.size() >= count_max) {
      ++overflow_count;
      if (is_dominated) continue;
      const auto last = std::find(dominated.rbegin(), dominated.rend(), 1);
      if (last == dominated.rend()) break;
      const auto position = dominated.rend() - last - 1;
      dominated.erase(dominated.begin() + position);
      selected.erase(selected.begin() + position);
    }
    selected.push_back(slot);
    dominated.push_back(is_dominated ? 1 : 0);
    drop_occluded_by(slot);
  }
}

void NeighborSelector::SelectAllowingDuplicates(const Scorer& scorer, size_t count_max,
                                                LinkScratch* scratch) const {
  AddUnoccluded(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighborSelector::AddUnoccluded(const Scorer& scorer, Limits limits,
                                     LinkScratch* scratch) const {
  constexpr size_t kBatch = 4;
  std::vector<Slot>& selected = scratch->selected;
  std::vector<const std::byte*>& rows = scratch->rows;
  rows.clear();
  for (const Slot slot : selected) {
    rows.push_back(scorer.Row(slot));
    scorer.Prefetch(rows.back());
  }
  float distances[kBatch];
  for (const Candidate& candidate : scratch->candidates) {
    if (selected.size() >= limits.count_max) break;
    bool occluded = false;
    if (!selected.empty()) scorer.PrepareNode(candidate.slot, &scratch->current_candidate);
    for (size_t first = 0; first < selected.size() && !occluded; first += kBatch) {
      const size_t count = std::min(kBatch, selected.size() - first);
      scorer.Distances(scratch->current_candidate, rows.data() + first, count, distances);
      scorer.AdjustForNorms(scratch->current_candidate, selected.data() + first, count, distances);
      for (size_t i = 0; i < count; ++i) {
        occluded = occluded || limits.alpha * distances[i] < candidate.distance;
      }
    }
    if (occluded) continue;
    selected.push_back(candidate.slot);
    rows.push_back(scorer.Row(candidate.slot));
  }
}

}  // namespace vectron::index
