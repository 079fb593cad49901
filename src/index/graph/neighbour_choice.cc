#include "index/graph/neighbour_choice.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>

#include "common/random.h"

namespace vectron::index {
namespace {

float AlphaOf(const Scorer& scorer) { return scorer.squares() ? 1.21f : 1.1f; }

// Number of candidates examined after the list is full.
constexpr size_t kLookedAtMax = 8;

}  // namespace

void NeighbourChoice::Measure(const Scorer& scorer, Slot origin, LinkScratch* scratch) const {
  const std::vector<Slot>& neighbours = scratch->neighbours;
  scratch->rows.clear();
  for (const Slot slot : neighbours) {
    scratch->rows.push_back(scorer.Row(slot));
    scorer.Prefetch(scratch->rows.back());
  }
  scratch->distances.resize(neighbours.size());
  scorer.PrepareNode(origin, &scratch->origin);
  scorer.Distances(scratch->origin, scratch->rows.data(), neighbours.size(),
                   scratch->distances.data());
  scorer.Relate(scratch->origin, neighbours.data(), neighbours.size(), scratch->distances.data());
  scratch->candidates.clear();
  for (size_t i = 0; i < neighbours.size(); ++i) {
    scratch->candidates.push_back({scratch->distances[i], neighbours[i]});
  }
  std::sort(scratch->candidates.begin(), scratch->candidates.end(), Nearer);
}

void NeighbourChoice::PreferLive(std::vector<Candidate>* candidates) const {
  const auto first_dead =
      std::stable_partition(candidates->begin(), candidates->end(),
                            [&](const Candidate& candidate) { return live_.Test(candidate.slot); });
  const auto live_count = static_cast<size_t>(first_dead - candidates->begin());
  if (live_count >= graph_.m()) candidates->erase(first_dead, candidates->end());
}

bool NeighbourChoice::Misleads(const Scorer& scorer, Slot slot, LinkScratch* scratch) const {
  constexpr size_t kCompared = 16;
  constexpr double kLossMax = 0.02;
  if (scorer.exact() || scorer.LosslessRows()) return false;
  const std::vector<Candidate>& candidates = scratch->candidates;
  const size_t count = std::min(candidates.size(), kCompared);
  if (count == 0) return false;
  const Scorer floats = scorer.OnFloats();
  std::array<const std::byte*, kCompared> rows;
  std::array<float, kCompared> coded;
  std::array<float, kCompared> exact;
  std::array<Slot, kCompared> slots;
  for (size_t i = 0; i < count; ++i) {
    rows[i] = floats.Row(candidates[i].slot);
    floats.Prefetch(rows[i]);
    coded[i] = static_cast<float>(scorer.InMetric(candidates[i].distance));
    slots[i] = candidates[i].slot;
  }
  floats.PrepareNode(slot, &scratch->origin);
  floats.Distances(scratch->origin, rows.data(), count, exact.data());
  floats.Relate(scratch->origin, slots.data(), count, exact.data());
  const CodeNoise noise(exact.data(), coded.data(), count);
  const double bound = scorer.InMetric(scratch->walk.pool.bound());
  bool misled = noise.Loss(exact.data(), count, bound) > kLossMax;
  // Selection depends on ratios of distances, so also limit the relative error.
  const double noise_max = floats.squares() ? 0.25 : 0.125;
  const double sum = std::accumulate(exact.begin(), exact.begin() + count, 0.0);
  // Vectors much closer together than one quantization step all get the same code distance. Their
  // error then appears as bias rather than deviation, and is as large as the distances.
  const double off_by = std::max(noise.deviation(), std::abs(noise.bias()));
  misled = misled || off_by * static_cast<double>(count) > noise_max * sum;
  scorer.Report(misled);
  return misled;
}

bool NeighbourChoice::IsTwin(const Scorer& scorer, const Candidate& candidate) const {
  const bool is_rounded = scorer.space().metric() == Metric::kCosine && scorer.exact();
  return candidate.distance <= (is_rounded ? 1e-6f : 0.0f);
}

// Keeps a random `duplicates_max` of the candidates that equal the node. Such candidates sort first
// and never occlude each other. Without a limit, nodes in a large cluster of duplicates would link
// only to each other, and searches could neither enter nor leave it.
void NeighbourChoice::ThinTwins(const Scorer& scorer, size_t twins_max,
                                std::vector<Candidate>* candidates) const {
  size_t count = 0;
  while (count < candidates->size() && IsTwin(scorer, (*candidates)[count])) ++count;
  if (count <= twins_max) return;
  Random random(candidates->front().slot * uint64_t{0x9e3779b9} + candidates->back().slot);
  for (size_t i = 0; i < twins_max; ++i) {
    std::swap((*candidates)[i], (*candidates)[i + random.Below(count - i)]);
  }
  candidates->erase(candidates->begin() + static_cast<ptrdiff_t>(twins_max),
                    candidates->begin() + static_cast<ptrdiff_t>(count));
}

void NeighbourChoice::SelectKin(Slot slot, LinkScratch* scratch) const {
  scratch->selected.clear();
  std::erase_if(scratch->candidates, [&](const Candidate& candidate) {
    if (!graph_.AreKin(slot, candidate.slot)) return false;
    scratch->selected.push_back(candidate.slot);
    return true;
  });
}

void NeighbourChoice::SelectApart(const Scorer& scorer, size_t count_max,
                                  LinkScratch* scratch) const {
  std::vector<Slot>& selected = scratch->selected;
  selected.clear();
  ThinTwins(scorer, count_max / 2, &scratch->candidates);
  Add(scorer, {1.0f, count_max}, scratch);
  if (selected.size() == count_max) return;
  std::erase_if(scratch->candidates, [&](const Candidate& candidate) {
    return std::find(selected.begin(), selected.end(), candidate.slot) != selected.end();
  });
  Add(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighbourChoice::Select(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const {
  ThinTwins(scorer, count_max / 2, &scratch->candidates);
  Add(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighbourChoice::SelectAndLookOn(const Scorer& scorer, size_t count_max,
                                      LinkScratch* scratch) const {
  ThinTwins(scorer, count_max / 2, &scratch->candidates);
  Add(scorer, {AlphaOf(scorer), count_max, kLookedAtMax}, scratch);
}

void NeighbourChoice::Extend(const Scorer& scorer, size_t count_max, LinkScratch* scratch) const {
  Add(scorer, {AlphaOf(scorer), count_max}, scratch);
}

void NeighbourChoice::Add(const Scorer& scorer, Limits limits, LinkScratch* scratch) const {
  constexpr size_t kBatch = 4;
  std::vector<Slot>& selected = scratch->selected;
  std::vector<const std::byte*>& rows = scratch->rows;
  std::vector<uint8_t>& crowded = scratch->crowded;
  rows.clear();
  for (const Slot slot : selected) {
    rows.push_back(scorer.Row(slot));
    scorer.Prefetch(rows.back());
  }
  crowded.assign(selected.size(), 0);
  float distances[kBatch];
  for (const Candidate& candidate : scratch->candidates) {
    const bool is_left_over = selected.size() >= limits.count_max;
    if (is_left_over && limits.looked_at_max-- == 0) break;
    if (is_left_over) limits.alpha = 1.0f;
    bool occluded = false;
    bool is_crowded = false;
    if (!selected.empty()) scorer.PrepareNode(candidate.slot, &scratch->pivot);
    for (size_t first = 0; first < selected.size() && !occluded; first += kBatch) {
      const size_t count = std::min(kBatch, selected.size() - first);
      scorer.Distances(scratch->pivot, rows.data() + first, count, distances);
      scorer.Relate(scratch->pivot, selected.data() + first, count, distances);
      for (size_t i = 0; i < count; ++i) {
        occluded = occluded || limits.alpha * distances[i] < candidate.distance;
        is_crowded = is_crowded || distances[i] < candidate.distance;
      }
    }
    if (occluded) continue;
    if (is_left_over) {
      const auto last = std::find(crowded.rbegin(), crowded.rend(), 1);
      if (last == crowded.rend()) break;
      const auto place = crowded.rend() - last - 1;
      crowded.erase(crowded.begin() + place);
      selected.erase(selected.begin() + place);
      rows.erase(rows.begin() + place);
    }
    selected.push_back(candidate.slot);
    rows.push_back(scorer.Row(candidate.slot));
    crowded.push_back(is_crowded ? 1 : 0);
  }
}

}  // namespace vectron::index
