#include "index/common/example_search.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <queue>
#include <utility>

#include "base/budget.h"
#include "base/interruptible_sort.h"
#include "base/random.h"
#include "index/common/search_trace.h"

namespace vectron::index {
namespace {

// Maps any real number monotonically into (0, 1).
float FastSigmoid(float x) { return 0.5f * (x / (1 + std::abs(x)) + 1); }

bool IsSmallerScoreBetter(Metric metric) { return IsBetterScore(metric, 0, 1); }

// Converts a Hit's distance to the similarity that ExampleScoring uses.
float SimilarityOf(Metric metric, float distance) {
  if (metric == Metric::kL2) return -distance * distance;
  return IsSmallerScoreBetter(metric) ? -distance : ScoreOf(metric, distance);
}

// A seed is a stored vector whose neighbors are searched to find more candidates. Each round of
// SearchNearBest uses up to this many seeds.
constexpr size_t kSeedsPerRound = 8;
constexpr uint32_t kNeighborCountMin = 48;  // Minimum k of each neighbor search.
constexpr int kRoundsMax = 64;
// Seeds are chosen among the best n candidates, where n is the query's k clamped to this range.
constexpr size_t kSeedPoolMin = 24;
constexpr size_t kSeedPoolMax = 256;
// Random seeds are used because the best results may be far from all examples.
constexpr int kRandomSeeds = 8;
// A discovery query has a target vector and pairs of a positive and a negative example. Its best
// results are near the target, and closer to the positive than to the negative example of each
// pair. SearchNearTarget finds them by searching near the target with increasing k. These constants
// are the maximum k and the factor by which k grows.
constexpr uint32_t kTargetSearchKMax = 4'096;
constexpr uint32_t kTargetSearchKGrowth = 4;

struct ScoredCandidate {
  Slot slot = kNoSlot;
  uint64_t label = 0;
  float score = 0;
};

// Orders hits by descending score.
class ScoredOrder {
 public:
  explicit ScoredOrder(const SearchOptions& options) : options_(options) {}

  bool operator()(const ScoredCandidate& a, const ScoredCandidate& b) const {
    if (a.score != b.score) return a.score > b.score;
    if (options_.label_less && a.label != b.label) return options_.label_less(a.label, b.label);
    return a.slot < b.slot;
  }
  bool IsAfterCursor(const ScoredCandidate& hit) const {
    if (!options_.after.has_value()) return true;
    if (hit.score != options_.after->score) return hit.score < options_.after->score;
    return options_.after->is_label_after && options_.after->is_label_after(hit.label);
  }
  // Returns the best k hits, with unique labels.
  std::vector<ScoredHit> Best(std::vector<ScoredCandidate> scored) const {
    std::erase_if(scored, [this](const ScoredCandidate& hit) { return !IsAfterCursor(hit); });
    std::vector<ScoredHit> best;
    if (!InterruptibleSort(&scored, *this)) return best;
    absl::flat_hash_set<uint64_t> labels;
    for (const ScoredCandidate& hit : scored) {
      if (best.size() == options_.k) break;
      if (labels.insert(hit.label).second) best.push_back({hit.label, hit.score});
    }
    return best;
  }

 private:
  const SearchOptions& options_;
};

class ExampleSearch {
 public:
  ExampleSearch(const ExampleIndex& index, const ExampleQuery& query, const SearchOptions& options)
      : index_(index), query_(query), options_(options) {}

  StatusOr<std::vector<ScoredHit>> Run() {
    const bool is_scan = options_.exact || index_.ShouldScan();
    if (is_scan) {
      VECTRON_RETURN_IF_ERROR(Score(index_, nullptr));
    } else {
      VECTRON_RETURN_IF_ERROR(SearchNearExamples());
      if (query_.HasTargetAndContextPairs()) VECTRON_RETURN_IF_ERROR(SearchNearTarget());
      VECTRON_RETURN_IF_ERROR(SearchNearBest());
    }
    if (index_.exact() != nullptr) VECTRON_RETURN_IF_ERROR(RescoreBest());
    SearchTrace::SetPlan(is_scan ? "scan" : index_.plan());
    return order_.Best(std::move(scored_));
  }

 private:
  // Appends `points`, or all points if it is null, to scored_.
  Status Score(const ExampleIndex& index, const std::vector<Hit>* points) {
    if (points != nullptr && points->empty()) return OkStatus();
    const auto score = [&](const Hit& point, std::span<const float> distances) {
      constexpr size_t kChargedAtOnce = 256;
      if (scored_.size() % kChargedAtOnce == 0)
        VECTRON_RETURN_IF_ERROR(memory_.Add(kChargedAtOnce * 2 * sizeof(ScoredCandidate)));
      scored_.push_back({point.slot, point.label, query_.Score(index.metric(), distances)});
      return ChargeWorkOrFail(distances.size() * work::kStep);
    };
    return index.Compare(query_.vectors(), points, score);
  }

  // Finds the `count` nearest neighbors of `vector`, and adds the unseen ones to `candidates`.
  // Returns the distance of the farthest neighbor, or infinity if fewer than `count` were found.
  StatusOr<float> SearchNear(std::span<const float> vector, uint32_t count,
                             std::vector<Hit>* candidates) {
    SearchOptions nearby_options = options_;
    nearby_options.k = count;
    nearby_options.after.reset();
    nearby_options.label_less = nullptr;
    VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> hits, index_.Search(vector, nearby_options));
    for (const Hit& hit : hits) {
      if (seen_.insert(hit.label).second) candidates->push_back(hit);
    }
    return hits.size() < count ? std::numeric_limits<float>::infinity() : hits.back().distance;
  }

  uint32_t NeighborCount() const { return std::max(options_.k, kNeighborCountMin); }

  // Replaces scored_ with the exact scores of its best candidates.
  Status RescoreBest() {
    constexpr size_t kRescoredPerHit = 3;
    const size_t count = std::min(scored_.size(), options_.Width() + kRescoredPerHit * options_.k);
    std::nth_element(scored_.begin(), scored_.begin() + static_cast<ptrdiff_t>(count),
                     scored_.end(), order_);
    std::vector<Hit> best;
    for (size_t i = 0; i < count; ++i) best.push_back({scored_[i].slot, 0, scored_[i].label});
    scored_.clear();
    return Score(*index_.exact(), &best);
  }

  Status SearchNearExamples() {
    std::vector<Hit> candidates;
    for (const std::span<const float> vector : query_.vectors()) {
      VECTRON_RETURN_IF_ERROR(SearchNear(vector, NeighborCount(), &candidates).status());
    }
    for (const std::vector<float>& vector : query_.MakeProbeVectors(index_.metric())) {
      VECTRON_RETURN_IF_ERROR(SearchNear(vector, NeighborCount(), &candidates).status());
    }
    Random random(/*seed=*/8);  // Any constant makes a query repeatable.
    for (int i = 0; i < kRandomSeeds; ++i) {
      if (const auto vector = index_.RandomVector(random))
        VECTRON_RETURN_IF_ERROR(SearchNear(*vector, NeighborCount(), &candidates).status());
    }
    return Score(index_, &candidates);
  }

  // Searches near the target with increasing k, until more distant points cannot be in the top k.
  Status SearchNearTarget() {
    const Metric metric = index_.metric();
    for (uint32_t k = NeighborCount() * kTargetSearchKGrowth; k <= kTargetSearchKMax;
         k *= kTargetSearchKGrowth) {
      std::vector<Hit> candidates;
      VECTRON_ASSIGN_OR_RETURN(const float farthest,
                               SearchNear(query_.vectors()[0], k, &candidates));
      VECTRON_RETURN_IF_ERROR(Score(index_, &candidates));
      const float score_bound = query_.ScoreUpperBound(metric, farthest);
      const auto count =
          std::count_if(scored_.begin(), scored_.end(), [&](const ScoredCandidate& hit) {
            return order_.IsAfterCursor(hit) && hit.score >= score_bound;
          });
      if (static_cast<uint64_t>(count) >= options_.k) break;
    }
    return OkStatus();
  }

  // Repeatedly searches near the best candidates so far, until all of them have been used as seeds.
  Status SearchNearBest() {
    absl::flat_hash_set<uint64_t> expanded;  // Labels that were already used as seeds.
    for (int round = 0; round < kRoundsMax; ++round) {
      const size_t best_count =
          std::min(scored_.size(), std::clamp<size_t>(options_.k, kSeedPoolMin, kSeedPoolMax));
      std::partial_sort(scored_.begin(), scored_.begin() + static_cast<ptrdiff_t>(best_count),
                        scored_.end(), order_);
      std::vector<Hit> candidates;
      size_t count = 0;
      for (size_t i = 0; i < best_count && count < kSeedsPerRound; ++i) {
        if (!expanded.insert(scored_[i].label).second) continue;
        const auto vector = index_.VectorOf({scored_[i].slot, 0, scored_[i].label});
        if (!vector.has_value()) continue;
        VECTRON_RETURN_IF_ERROR(SearchNear(*vector, NeighborCount(), &candidates).status());
        ++count;
      }
      if (count == 0) return OkStatus();
      VECTRON_RETURN_IF_ERROR(Score(index_, &candidates));
    }
    return OkStatus();
  }

  const ExampleIndex& index_;
  const ExampleQuery& query_;
  const SearchOptions& options_;
  const ScoredOrder order_{options_};
  std::vector<ScoredCandidate> scored_;
  absl::flat_hash_set<uint64_t> seen_;  // Labels.
  MemoryCharge memory_;  // Counts the memory of scored_ and seen_ against the memory limit.
};

}  // namespace

ExampleQuery::ExampleQuery(std::span<const float> target, const ExampleScoring& scoring)
    : scoring_(scoring), has_target_(!target.empty()) {
  if (has_target_) vectors_.push_back(target);
  for (const QueryVector& vector : scoring.positives) vectors_.emplace_back(vector.values);
  for (const QueryVector& vector : scoring.negatives) vectors_.emplace_back(vector.values);
}

std::vector<std::vector<float>> ExampleQuery::MakeProbeVectors(Metric metric) const {
  const size_t dimension = vectors_[0].size();
  // Adds `scale` times `vector` to `sum`. For the cosine metric, normalizes the vector first.
  const auto add_vector = [&](const QueryVector& vector, float scale, std::vector<float>* sum) {
    double square = 0;
    for (const float value : vector.values) square += double{value} * value;
    const float factor = metric == Metric::kCosine && square > 0
                             ? static_cast<float>(scale / std::sqrt(square))
                             : scale;
    for (size_t i = 0; i < dimension; ++i) (*sum)[i] += factor * vector.values[i];
  };
  const auto add = [&](const std::vector<QueryVector>& group, float scale,
                       std::vector<float>* sum) {
    for (const QueryVector& vector : group) add_vector(vector, scale, sum);
  };
  const auto mean_scale = [](const std::vector<QueryVector>& group) {
    return 1.0f / static_cast<float>(std::max<size_t>(group.size(), 1));
  };
  std::vector<std::vector<float>> probes;
  if (scoring_.kind == ExampleScoring::Kind::kWeightedSum) {
    // Search near the weighted centroid of the examples. With the L2 metric and a positive total
    // weight, the points nearest to the centroid have the highest scores.
    const std::vector<float>& weights = scoring_.weights;
    const float total = std::abs(std::accumulate(weights.begin(), weights.end(), 0.0f));
    probes.emplace_back(dimension);
    for (size_t i = 0; i < weights.size(); ++i) {
      add_vector(scoring_.positives[i], weights[i] / total, &probes.back());
    }
  } else if (!IsSmallerScoreBetter(metric)) {
    // A sum of inner products equals the inner product with the sum of the vectors.
    probes.emplace_back(dimension);
    add(scoring_.positives, 1, &probes.back());
    add(scoring_.negatives, -1, &probes.back());
  }
  // Start at the target, or at the mean of the positive examples if there is no target. Move by
  // increasing steps in the direction from the negative to the positive examples.
  for (const float step : {0.5f, 2.0f, 8.0f}) {
    std::vector<float>& probe = probes.emplace_back(dimension);
    if (has_target_) std::copy(vectors_[0].begin(), vectors_[0].end(), probe.begin());
    const float positive_weight = has_target_ ? step : 1 + step;
    add(scoring_.positives, positive_weight * mean_scale(scoring_.positives), &probe);
    add(scoring_.negatives, -step * mean_scale(scoring_.negatives), &probe);
  }
  // Drop zero and non-finite vectors.
  std::erase_if(probes, [](const std::vector<float>& probe) {
    return std::all_of(probe.begin(), probe.end(), [](float value) { return value == 0; }) ||
           !std::all_of(probe.begin(), probe.end(),
                        [](float value) { return std::isfinite(value); });
  });
  return probes;
}

float ExampleQuery::ScoreUpperBound(Metric metric, float distance) const {
  const float similarity = SimilarityOf(metric, distance);
  // An infinite distance contributes 0 to the score.
  if (!std::isfinite(similarity)) return static_cast<float>(scoring_.positives.size());
  return static_cast<float>(scoring_.positives.size()) + FastSigmoid(similarity);
}

float ExampleQuery::Score(Metric metric, std::span<const float> distances) const {
  const auto similarity = [&](size_t i) { return SimilarityOf(metric, distances[i]); };
  const size_t first_positive = has_target_ ? 1 : 0;
  const size_t first_negative = first_positive + scoring_.positives.size();
  const size_t end = first_negative + scoring_.negatives.size();
  // Returns the similarity to positive example i minus the similarity to negative example i.
  const auto difference = [&](size_t i) {
    return similarity(first_positive + i) - similarity(first_negative + i);
  };
  const size_t pair_count = std::min(scoring_.positives.size(), scoring_.negatives.size());
  float score = 0;
  switch (scoring_.kind) {
    case ExampleScoring::Kind::kBestScore: {
      const auto max_similarity = [&](size_t first, size_t last) {
        float result = -std::numeric_limits<float>::infinity();
        for (size_t i = first; i < last; ++i) result = std::max(result, similarity(i));
        return result;
      };
      const float positive = max_similarity(first_positive, first_negative);
      const float negative = max_similarity(first_negative, end);
      return positive > negative ? FastSigmoid(positive) : -FastSigmoid(negative);
    }
    case ExampleScoring::Kind::kSumScores:
      for (size_t i = first_positive; i < first_negative; ++i) score += similarity(i);
      for (size_t i = first_negative; i < end; ++i) score -= similarity(i);
      return score;
    case ExampleScoring::Kind::kDiscover:
      for (size_t i = 0; i < pair_count; ++i) {
        score += difference(i) > 0 ? 1.0f : difference(i) < 0 ? -1.0f : 0.0f;
      }
      return has_target_ ? score + FastSigmoid(similarity(0)) : score;
    case ExampleScoring::Kind::kContext:
      for (size_t i = 0; i < pair_count; ++i) {
        const float loss = std::min(0.0f, difference(i));
        score += loss / (1 - loss);
      }
      return score;
    case ExampleScoring::Kind::kWeightedSum: {
      // Sum in double. In float, large weights could overflow and give NaN, which cannot be sorted.
      constexpr double kScoreMax = std::numeric_limits<float>::max();
      double sum = 0;
      for (size_t i = 0; i < scoring_.weights.size(); ++i) {
        sum += double{scoring_.weights[i]} * similarity(first_positive + i);
      }
      return static_cast<float>(std::clamp(sum, -kScoreMax, kScoreMax));
    }
  }
  return score;
}

StatusOr<std::vector<ScoredHit>> SearchByExamples(const ExampleIndex& index,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options) {
  return ExampleSearch(index, query, options).Run();
}

namespace {

// Runs one exact search per example, and scores every vector that any of the searches found.

StatusOr<std::vector<ScoredCandidate>> ScoreAllHits(uint64_t live_count, Metric metric,
                                                    const ExampleQuery& query,
                                                    const SearchOptions& options,
                                                    ExampleFinder find) {
  SearchOptions all = options;
  all.k = static_cast<uint32_t>(std::clamp<uint64_t>(live_count, 1, kSlotsMax));
  all.after.reset();
  all.label_less = nullptr;
  const size_t example_count = query.vectors().size();
  // Missing distances default to 0, the dot product of sparse vectors that share no term.
  absl::flat_hash_map<std::pair<Slot, uint64_t>, std::vector<float>> distances;
  MemoryCharge memory;
  for (size_t i = 0; i < example_count; ++i) {
    VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> hits, find(i, all));
    for (const Hit& hit : hits) {
      auto& hit_distances = distances[{hit.slot, hit.label}];
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
      if (hit_distances.empty()) {
        VECTRON_RETURN_IF_ERROR(memory.Add(kExampleCandidateBytes + example_count * sizeof(float)));
      }
      hit_distances.resize(example_count);
      hit_distances[i] = hit.distance;
    }
  }
  std::vector<ScoredCandidate> scored;
  scored.reserve(distances.size());
  for (const auto& [key, hit_distances] : distances) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(example_count * work::kStep));
    scored.push_back({key.first, key.second, query.Score(metric, hit_distances)});
  }
  return scored;
}

// Adds up to k vectors that share no term with any example. They all have the same score, which can
// be higher than the score of vectors near a negative example.
void AddNonOverlappingVectors(NumberSet candidates, const ExampleQuery& query,
                              const SearchOptions& options, std::vector<ScoredCandidate>* scored) {
  const ScoredOrder order(options);
  const float score = query.Score(Metric::kDot, std::vector<float>(query.vectors().size()));
  const auto is_better = [&](const ScoredCandidate& hit) {
    return hit.score > score && order.IsAfterCursor(hit);
  };
  if (std::count_if(scored->begin(), scored->end(), is_better) >= options.k) return;
  std::vector<Number> overlapping;
  for (const ScoredCandidate& hit : *scored) overlapping.push_back(hit.label);
  candidates -= NumberSet::Of(overlapping);
  // The worst hit is on top.
  std::priority_queue<ScoredCandidate, std::vector<ScoredCandidate>, ScoredOrder> best(order);
  for (NumberSet::Cursor it(&candidates); it.valid() && ChargeWork(work::kLookup); it.Next()) {
    const ScoredCandidate hit{kNoSlot, it.number(), score};
    if (!order.IsAfterCursor(hit) || (best.size() == options.k && !order(hit, best.top())))
      continue;
    best.push(hit);
    if (best.size() > options.k) best.pop();
  }
  for (; !best.empty(); best.pop()) scored->push_back(best.top());
}

}  // namespace

StatusOr<std::vector<ScoredHit>> SearchByExamples(const NumberSet& candidates, ExampleFinder find,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<ScoredCandidate> scored,
                           ScoreAllHits(candidates.size(), Metric::kDot, query, options, find));
  AddNonOverlappingVectors(candidates, query, options, &scored);
  return ScoredOrder(options).Best(std::move(scored));
}

StatusOr<std::vector<ScoredHit>> SearchByExamples(uint64_t count, Metric metric, ExampleFinder find,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<ScoredCandidate> scored,
                           ScoreAllHits(count, metric, query, options, find));
  return ScoredOrder(options).Best(std::move(scored));
}

}  // namespace vectron::index
