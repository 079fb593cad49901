#pragma once

#include <utility>
#include <vector>

#include "common/collection.h"
#include "common/data_ops.h"

// Arithmetic with the vectors of queries, dense and sparse.

namespace vectron::gateway {

// To length 1; what is zero stays so.
void Normalize(QueryVector* vector);

// Larger is nearer: distances are negated, and squared for l2, as in ExampleScoring. The vectors
// have the same dimension and, for cosine, length 1.
float Similarity(Metric metric, const QueryVector& a, const QueryVector& b);

// The sum of weighted vectors. INVALID_ARGUMENT if their dimensions differ, or some are sparse and
// others are not.
using WeightedVectors = std::vector<std::pair<QueryVector, float>>;
StatusOr<QueryVector> Sum(const WeightedVectors& terms);

// Multiplies the query's value at each index by how rare the index is: ln(1 + (N - n + .5) / (n +
// .5)), where n of N points have it. `counts` is the result of an IndexTally.
void WeighByIdf(const TallyResult& counts, const std::vector<uint32_t>& indices,
                std::vector<float>* values);

}  // namespace vectron::gateway
