#include "index/hnsw/search/full_scan.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "base/interruptible_sort.h"
#include "index/hnsw/search/slot_scan.h"

namespace vectron::index {
namespace {

// Number of candidates buffered before rescoring, so that the nearest can be rescored first.
constexpr size_t kCandidateBufferMin = 256;
constexpr size_t kCandidateBufferMax = 16'384;
// Low-bit (RaBitQ) codes get a larger buffer, which reduces the number of rescored candidates.
// Their distance bounds are loose and prune fewer candidates, and rescoring a candidate usually
// requires reading its full vector from disk.
constexpr size_t kLowBitCandidateBufferMin = 1024;
constexpr size_t kRescoreBatch = 16;
// A candidate with a low-bit code is pruned if its estimated distance exceeds the k-th best
// distance by more than this many standard deviations of the estimation error.
constexpr double kScanZScoreMax = 3.1;
constexpr double kExactZScoreMax = 5;  // See SearchOptions::trusts_error_bounds.

}  // namespace

void ComputeExactDistances(const Scorer& scorer, std::span<Hit> hits, SearchScratch* scratch) {
  const VectorStore& vectors = scorer.space().vectors();
  const size_t count = hits.size();
  scratch->rows.resize(count);
  scratch->distances.resize(count);
  for (size_t i = 0; i < count; ++i) scratch->rows[i] = vectors.Row(hits[i].slot);
  SearchTrace::AddRescored(count);
  vectors.PrefetchRows(scratch->rows.data(), count);
  scorer.WithFloats().Distances(scratch->exact_query, scratch->rows.data(), count,
                                scratch->distances.data());
  for (size_t i = 0; i < count; ++i) hits[i].distance = scratch->distances[i];
}

bool FullScan::Run(std::span<const float> query, std::vector<Hit>* hits) {
  k_ = options_.k;
  Scorer scorer =
      core_.MakeScorerIf(read_error_, [this](const CodeSet&) { return !options_.ignore_codes; });
  const bool lossless =
      scorer.HasExactCodeDistances(true) && FitsInBytes(query.data(), query.size());
  accuracy_ = lossless ? CodeAccuracy::kLossless : CodeAccuracy::kBounded;
  if (scorer.uses_low_bit_codes()) {
    accuracy_ = options_.rescore || options_.exact ? CodeAccuracy::kProbabilistic
                                                   : CodeAccuracy::kEstimated;
    if (options_.exact && !options_.trusts_error_bounds) accuracy_ = CodeAccuracy::kAngular;
  }
  for (;;) {
    if (scorer.uses_floats()) accuracy_ = CodeAccuracy::kUnused;
    if (!Scan(query, scorer)) return false;
    if (AccuracyStillHolds(scorer)) break;
    // A vector was added during the scan, and its code is less accurate than the scan assumed. Scan
    // again. If the scan treated code distances as exact, now treat them as bounds. If it already
    // treated them as bounds, use the float vectors instead.
    if (accuracy_ == CodeAccuracy::kBounded) scorer = scorer.WithFloats();
    accuracy_ = CodeAccuracy::kBounded;
  }
  if (!InterruptibleSort(&best_, order_)) return false;
  *hits = std::move(best_);
  return true;
}

bool FullScan::AccuracyStillHolds(const Scorer& scorer) const {
  return accuracy_ == CodeAccuracy::kUnused ||
         (accuracy_ == CodeAccuracy::kLossless ? scorer.IsLossless() : !scorer.has_clipped_codes());
}

bool FullScan::Scan(std::span<const float> query, const Scorer& scorer) {
  scorer.Prepare(query.data(), &scratch_.query);
  error_ = accuracy_ == CodeAccuracy::kBounded
               ? scorer.ErrorBound(scratch_.exact_query, scratch_.query)
               : 0;
  code_distance_max_ = std::numeric_limits<float>::infinity();
  best_.clear();
  std::vector<Candidate>& candidates = scratch_.candidates;
  candidates.clear();
  const bool has_loose_bounds =
      accuracy_ == CodeAccuracy::kProbabilistic || accuracy_ == CodeAccuracy::kAngular;
  const size_t buffer_capacity = std::clamp(
      k_, has_loose_bounds ? kLowBitCandidateBufferMin : kCandidateBufferMin, kCandidateBufferMax);
  bool within_budget = true;
  const auto add_candidate = [&](float distance, Slot slot) {
    if (distance > code_distance_max_) return;
    if (has_loose_bounds && !MayBeInTopK(scorer, {distance, slot})) return;
    candidates.push_back({distance, slot});
    if (candidates.size() == buffer_capacity)
      within_budget = within_budget && RescoreCandidates(scorer);
  };
  // New vectors are appended to the queue of vectors to be indexed. Remember its end, in order to
  // find the vectors that are added during the scan.
  UnindexedQueue::Cursor cursor = core_.unindexed.End();
  SlotFilter::Iterator slot_iterator(filter_, core_.SlotCount());
  const auto next = [&](size_t count_max, Slot* slots) {
    return within_budget ? slot_iterator.Next(count_max, slots) : 0;
  };
  if (!ScanSlots(scorer, scratch_.query, next, add_candidate) || !within_budget ||
      !RescoreCandidates(scorer)) {
    return false;
  }
  if (core_.unindexed.End().position == cursor.position) return true;
  // Scan the vectors that were added during the scan above, except those already in `best_`.
  absl::flat_hash_set<Slot> found;
  for (const Hit& hit : best_) found.insert(hit.slot);
  const auto next_added = [&](size_t count_max, Slot* slots) {
    if (!within_budget) return size_t{0};
    return core_.unindexed.ReadIf(&cursor, count_max, slots, [&](Slot slot) {
      return !found.contains(slot) && filter_.IsLiveInBitmap(slot);
    });
  };
  return ScanSlots(scorer, scratch_.query, next_added, add_candidate) && within_budget &&
         RescoreCandidates(scorer);
}

bool FullScan::MayBeInTopK(const Scorer& scorer, Candidate candidate) const {
  if (best_.size() < k_) return true;
  const float worst = best_.front().distance;
  switch (accuracy_) {
    case CodeAccuracy::kProbabilistic:
      return scorer.ZScore(scratch_.query, candidate.slot, worst, candidate.distance) <=
             (options_.exact ? kExactZScoreMax : kScanZScoreMax);
    case CodeAccuracy::kAngular:
      return scorer.MayBeWithin(scratch_.query, candidate.slot, worst, candidate.distance);
    case CodeAccuracy::kEstimated:
      return static_cast<float>(scorer.ToHitDistance(candidate.distance)) <= worst;
    default:
      return candidate.distance <= code_distance_max_;
  }
}

// Rescores the buffered candidates that could be in the top k, nearest first, and clears the
// buffer.
bool FullScan::RescoreCandidates(const Scorer& scorer) {
  std::vector<Candidate>& candidates = scratch_.candidates;
  std::sort(candidates.begin(), candidates.end(), Nearer);
  std::array<Candidate, kRescoreBatch> batch;
  for (size_t next = 0; next < candidates.size();) {
    size_t count = 0;
    for (; count < kRescoreBatch && next < candidates.size(); ++next) {
      if (MayBeInTopK(scorer, candidates[next])) batch[count++] = candidates[next];
    }
    if (count == 0) break;
    if (!RescoreBatch(scorer, batch.data(), count)) return false;
    if (best_.size() == k_ && !scorer.uses_low_bit_codes()) {
      code_distance_max_ = scorer.MaxCodeDistance(best_.front().distance, error_);
    }
  }
  candidates.clear();
  return true;
}

bool FullScan::RescoreBatch(const Scorer& scorer, const Candidate* batch, size_t count) {
  std::array<Slot, kRescoreBatch> slots;
  std::array<const std::byte*, kRescoreBatch> rows;
  std::array<float, kRescoreBatch> distances;
  // Charge the work budget for the filter predicate, which is evaluated only here, and for updating
  // the heap of hits.
  if (!ChargeWork(count * work::kLookup)) return false;
  size_t passed = 0;
  for (size_t i = 0; i < count; ++i) {
    if (!filter_.PassesPredicate(batch[i].slot)) continue;
    slots[passed] = batch[i].slot;
    const bool is_final =
        accuracy_ == CodeAccuracy::kUnused || accuracy_ == CodeAccuracy::kEstimated ||
        (accuracy_ == CodeAccuracy::kLossless && batch[i].distance < Scorer::kExactCodeDistanceMax);
    if (is_final) {
      MaybeAddHit(static_cast<float>(scorer.ToHitDistance(batch[i].distance)), batch[i].slot);
      continue;
    }
    rows[passed++] = core_.vectors.Row(batch[i].slot);
  }
  SearchTrace::AddRescored(passed);
  core_.vectors.PrefetchRows(rows.data(), passed);
  core_.space.Distances(scratch_.exact_query, rows.data(), passed, distances.data(), read_error_);
  for (size_t i = 0; i < passed; ++i) MaybeAddHit(distances[i], slots[i]);
  return true;
}

void FullScan::MaybeAddHit(float distance, Slot slot) {
  const Hit hit{slot, distance, core_.labels[slot]};
  if (!order_.IsAfterCursor(hit)) return;
  if (best_.size() == k_) {
    if (!order_(hit, best_.front())) return;
    std::pop_heap(best_.begin(), best_.end(), order_);
    best_.pop_back();
  }
  best_.push_back(hit);
  std::push_heap(best_.begin(), best_.end(), order_);
}

}  // namespace vectron::index
