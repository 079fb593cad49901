#pragma once

#include <algorithm>
#include <cmath>
#include <string>
#include <string_view>
#include <vector>

#include "model/collection.h"
#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "model/point.h"

// Naive reference implementations of the shards' filtering and scoring.

namespace vectron::gateway {

inline const NamedVector* FindVector(const Point& point, std::string_view name) {
  for (const NamedVector& vector : point.vectors) {
    if (vector.name == name) return &vector;
  }
  return nullptr;
}

inline bool PassesFilter(const FilterRef& filter, const Point& point) {
  if (filter.empty()) return true;
  FilterInput filter_input{&point.id, point.payload, {}};
  for (const NamedVector& vector : point.vectors) filter_input.vector_names.push_back(vector.name);
  return Matches(*CompileFilter(filter), filter_input).value();
}

inline float SparseScore(const QueryVector& query, const NamedVector& vector) {
  float dot = 0;
  for (size_t i = 0; i < query.indices.size(); ++i) {
    for (size_t j = 0; j < vector.indices.size(); ++j) {
      if (query.indices[i] == vector.indices[j]) dot += query.values[i] * vector.values[j];
    }
  }
  return dot;
}

inline float Score(Metric metric, const std::vector<float>& a, const std::vector<float>& b) {
  float squared_distance = 0, dot = 0, aa = 0, bb = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    squared_distance += (a[i] - b[i]) * (a[i] - b[i]);
    dot += a[i] * b[i];
    aa += a[i] * a[i];
    bb += b[i] * b[i];
  }
  if (metric == Metric::kL2) return std::sqrt(squared_distance);
  return metric == Metric::kDot ? dot : dot / std::sqrt(aa * bb);
}

// Scores `vector` against the positive and negative example vectors of a query such as recommend or
// discover. The formulas are simplified from those in ExampleScoring, so the scores can differ from
// a real shard's. Only kDiscover uses `target`.
inline float ScoreByExamples(const ExampleScoring& examples, Metric metric,
                             const QueryVector& target, const NamedVector& vector) {
  const auto similarity = [&](const QueryVector& query) {
    if (!vector.indices.empty()) return SparseScore(query, vector);
    const float score = Score(metric, query.values, vector.values);
    const bool is_lower_better = IsBetterScore(metric, 0, 1);
    return is_lower_better ? -score : score;
  };
  const auto sigmoid = [](float x) { return 0.5F * (x / (1 + std::abs(x)) + 1); };
  float best = -INFINITY;
  float score = 0;
  using Kind = ExampleScoring::Kind;
  const size_t pair_count = std::min(examples.positives.size(), examples.negatives.size());
  switch (examples.kind) {
    case Kind::kBestScore:
      for (const auto* list : {&examples.positives, &examples.negatives}) {
        for (const QueryVector& example : *list) {
          const float example_similarity = similarity(example);
          if (example_similarity <= best) continue;
          best = example_similarity;
          score = list == &examples.positives ? sigmoid(example_similarity)
                                              : -sigmoid(example_similarity);
        }
      }
      return score;
    case Kind::kSumScores:
      for (const QueryVector& example : examples.positives) score += similarity(example);
      for (const QueryVector& example : examples.negatives) score -= similarity(example);
      return score;
    case Kind::kWeightedSum:
      for (size_t i = 0; i < examples.weights.size(); ++i) {
        score += examples.weights[i] * similarity(examples.positives[i]);
      }
      return score;
    case Kind::kDiscover:
    case Kind::kContext:
      for (size_t i = 0; i < pair_count; ++i) {
        const float difference =
            similarity(examples.positives[i]) - similarity(examples.negatives[i]);
        const bool is_discovery = examples.kind == Kind::kDiscover;
        score += is_discovery ? static_cast<float>((difference > 0) - (difference < 0))
                              : std::min(0.0F, difference);
      }
      return examples.kind == Kind::kDiscover ? score + sigmoid(similarity(target)) : score;
  }
  return score;
}

}  // namespace vectron::gateway
