#pragma once

#include <cstddef>
#include <vector>

#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::gateway {

// Greedily selects `count` candidates by maximal marginal relevance (see Mmr). Each step picks the
// candidate that maximizes
//
//   (1 - diversity) * sim(query) - diversity * max(sim(selected candidate))
//
// Candidates must include the vector field that `config` describes. They keep their scores. For
// distance metrics, the similarity is the negated distance, squared for L2. Performs up to
// count * candidates.size() comparisons, and stops early if the request's work budget runs out.
std::vector<ScoredRecord> RerankByMmr(std::vector<ScoredRecord> candidates,
                                      const VectorConfig& config, float diversity, size_t count);

}  // namespace vectron::gateway
