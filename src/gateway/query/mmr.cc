#include "gateway/query/mmr.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <span>
#include <utility>

#include "base/budget.h"
#include "gateway/query/vector_math.h"

namespace vectron::gateway {
namespace {

// A hit that has not been selected yet.
struct Candidate {
  size_t position = 0;  // The index in the list of hits.
  QueryVector vector;
  float relevance = 0;
  float similarity_max = -std::numeric_limits<float>::infinity();  // To any selected hit.
};

std::vector<Candidate> CandidatesOf(const std::vector<ScoredRecord>& hits,
                                    const VectorConfig& config) {
  std::vector<Candidate> candidates;
  for (size_t i = 0; i < hits.size(); ++i) {
    const std::vector<NamedVector>& vectors = hits[i].record.vectors;
    const auto it = std::find_if(
        vectors.begin(), vectors.end(),
        [&](const NamedVector& named_vector) { return named_vector.name == config.name; });
    // Skip the hit if a concurrent write has deleted this vector from the point.
    if (it == vectors.end()) continue;
    Candidate& candidate = candidates.emplace_back();
    candidate.position = i;
    candidate.vector = {it->values, it->indices};
    if (config.metric == Metric::kCosine) {
      // A multivector holds several vectors back to back. Normalize each one.
      const std::span<float> values(candidate.vector.values);
      for (size_t first = 0; first < values.size(); first += config.dimension) {
        Normalize(values.subspan(first, config.dimension));
      }
    }
    const bool is_lower_better = IsBetterScore(config.metric, 0, 1);
    candidate.relevance = is_lower_better ? -hits[i].score : hits[i].score;
    // For L2, Similarity() is the negated squared distance, so the relevance must be squared too.
    if (config.metric == Metric::kL2) candidate.relevance *= hits[i].score;
  }
  return candidates;
}

}  // namespace

std::vector<ScoredRecord> RerankByMmr(std::vector<ScoredRecord> hits, const VectorConfig& config,
                                      float diversity, size_t count) {
  std::vector<Candidate> candidates = CandidatesOf(hits, config);
  std::vector<ScoredRecord> selected;
  // The nearest hit is always selected first.
  size_t best = 0;
  while (selected.size() < count && !candidates.empty()) {
    const Candidate best_candidate = std::move(candidates[best]);
    candidates.erase(candidates.begin() + static_cast<ptrdiff_t>(best));
    selected.push_back(std::move(hits[best_candidate.position]));
    if (selected.size() == count) break;
    float score_max = -std::numeric_limits<float>::infinity();
    best = 0;
    for (size_t i = 0; i < candidates.size(); ++i) {
      Candidate& candidate = candidates[i];
      if (!ChargeWork(work::kStep)) return selected;
      candidate.similarity_max = std::max(
          candidate.similarity_max, Similarity(config, candidate.vector, best_candidate.vector));
      const float score =
          (1 - diversity) * candidate.relevance - diversity * candidate.similarity_max;
      if (score <= score_max) continue;
      score_max = score;
      best = i;
    }
  }
  return selected;
}

}  // namespace vectron::gateway
