#pragma once

#include <cstddef>
#include <vector>

#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::gateway {

// Greedily selects `count` candidates by maximal marginal relevance (see Mmr). Each step picks the
// candidate that maximizes
//
//   (1 - diversity) * sim(candidate, query) - diversity * max(sim(candidate, s))
//
// where s ranges over the candidates already selected. For distance metrics, sim is the negated
// distance (for L2, the negated squared distance).
//
// Each candidate must carry its vector for the field that `config` describes. The returned
// candidates keep their original scores. Performs up to count * candidates.size() comparisons, and
// stops early if the request's CPU work budget runs out.
std::vector<ScoredRecord> RerankByMmr(std::vector<ScoredRecord> candidates,
                                      const VectorConfig& config, float diversity, size_t count);

}  // namespace vectron::gateway
