#include "index/hnsw/search/low_bit_rescorer.h"

#include <algorithm>
#include <span>

#include "index/hnsw/quantization_noise.h"

namespace vectron::index {

LowBitRescorer::Verdict LowBitRescorer::Rescore(const Scorer& scorer, const SearchPlan& plan,
                                                float prune_bound, std::vector<Hit>* hits) {
  constexpr double kRecallLossMax = 0.02;
  // Larger batches prefetch more vectors at once but prune less, because the k-th distance is only
  // updated between batches.
  const size_t batch_size = std::max<size_t>(16, k_ / 4);
  const CandidatePool& found = scratch_.found;
  bool is_at_limit = false;
  for (size_t next = 0; next < found.size() && !is_at_limit;) {
    const size_t first = rescored_.size();
    const bool is_required = first < plan.rescore_count;
    const size_t end = is_required ? plan.rescore_count : first + batch_size;
    for (; next < found.size() && rescored_.size() < end; ++next) {
      const auto [estimate, slot] = found[next];
      const bool may_be_near =
          is_required || scorer.ZScore(scratch_.query, slot, KthDistance(), estimate) <=
                             RabitqQuantizer::kRescoredZScoreMax;
      if (may_be_near && rescored_slots_.insert(slot).second) {
        rescored_.push_back({slot, estimate, core_.labels[slot]});
      }
    }
    const std::span<Hit> batch = std::span(rescored_).subspan(first);
    ComputeExactDistances(scorer, batch, &scratch_);
    best_.insert(best_.end(), batch.begin(), batch.end());
    std::sort(best_.begin(), best_.end(), order_);
    best_.resize(std::min(best_.size(), k_ + 1));
    is_at_limit =
        IsAtLimit(scorer, plan.rescore_limit) &&
        (!plan.favors_recall || rescored_.size() >= plan.rescore_limit * kTightClusterFactor);
  }
  *hits = best_;
  // Estimate the recall loss. For each hit, add the probability that a vector with the same true
  // distance and quantization error would have been pruned from the beam.
  const float bound = std::min(found.bound(), prune_bound);
  const size_t count = std::min(best_.size(), k_);
  double lost = 0;
  for (const Hit& hit : std::span(best_).first(count)) {
    lost += NormalTailProbability(scorer.ZScore(scratch_.query, hit.slot, hit.distance, bound));
  }
  if (!is_at_limit) {
    if (lost <= kRecallLossMax * static_cast<double>(count)) return Verdict::kDone;
    if (plan.can_widen) return Verdict::kNeedsWiderBeam;
  }
  return is_tight_cluster_ ? Verdict::kNeedsFloats : Verdict::kDone;
}

bool LowBitRescorer::IsAtLimit(const Scorer& scorer, size_t limit) {
  // A cluster is tight if the latest candidates turned out to be farther than the k-th hit by less
  // than this many standard deviations of the codes' error, on average.
  constexpr double kTightGapMax = 1.25;
  constexpr size_t kSampleSizeMax = 64;
  if (is_tight_cluster_) return rescored_.size() >= limit * kTightClusterFactor;
  if (rescored_.size() < limit) return false;
  const std::span<Hit> sample = std::span(rescored_).last(std::min(limit / 2, kSampleSizeMax));
  double gap_sum = 0;
  for (const Hit& hit : sample) {
    gap_sum += scorer.ZScore(scratch_.query, hit.slot, KthDistance(),
                             scorer.FromHitDistance(hit.distance));
  }
  is_tight_cluster_ = gap_sum < kTightGapMax * static_cast<double>(sample.size());
  return !is_tight_cluster_;
}

}  // namespace vectron::index
