#pragma once

#include <span>
#include <utility>
#include <vector>

#include "model/collection.h"
#include "model/data_ops.h"

// Arithmetic on dense and sparse query vectors.

namespace vectron::gateway {

// Scales `vector` to unit length. A zero vector is left unchanged.
void Normalize(std::span<float> vector);

// Returns a similarity where larger is better. As in ExampleScoring, distances are negated, and L2
// distances are also squared. For multivectors, it is MaxSim: each vector of `a` is matched with
// the most similar vector of `b`, and these similarities are summed. `a` and `b` must match
// `config` and, for cosine, consist of unit vectors. The result is meaningless once the request's
// work budget has run out (see ChargeWork).
float Similarity(const VectorConfig& config, const QueryVector& a, const QueryVector& b);

using WeightedVectors = std::vector<std::pair<QueryVector, float>>;

// Returns the weighted sum of the vectors. Fails with INVALID_ARGUMENT if their dimensions differ
// or sparse and dense vectors are mixed.
StatusOr<QueryVector> Sum(const WeightedVectors& terms);

// Multiplies each query value by the inverse document frequency of its sparse index:
// ln(1 + (N - n + 0.5) / (n + 0.5)), where n of N points have that index. `counts` is the result of
// a SparseIndexAggregation.
void ApplyIdfWeights(const AggregationResult& counts, const std::vector<uint32_t>& indices,
                     std::vector<float>* values);

}  // namespace vectron::gateway
