#pragma once

#include <cstddef>
#include <vector>

#include "common/collection.h"
#include "common/data_ops.h"

namespace vectron::gateway {

// Chooses `count` of the candidates, one after the other: each time the one for which
//   (1 - diversity) * similarity to the query - diversity * that to the most similar chosen one
// is largest (see Mmr). They have the vector `config` is of, and keep their scores; for distances
// the similarity is the negated distance, squared for l2. Compares count * candidates.size() pairs
// of vectors. Stops early if this thread's budget runs out.
std::vector<ScoredRecord> ChooseDiverse(std::vector<ScoredRecord> candidates,
                                        const VectorConfig& config, float diversity, size_t count);

}  // namespace vectron::gateway
