#pragma once

#include <cstdint>
#include <vector>

#include "gateway/query/query_tree.h"
#include "model/data_ops.h"

// Pure functions that fuse several ranked lists into one list of distinct points.

namespace vectron::gateway {

struct RankedHits {
  std::vector<ScoredRecord> hits;  // Best first.
  bool is_distance = false;        // True if smaller scores are better.
};

// Returns the hits by descending fused score, with ties in id order.
std::vector<ScoredRecord> Fuse(const FusionQuery& query, std::vector<RankedHits> lists);

// Sorts by descending score, with ties in id order.
void SortByScore(std::vector<ScoredRecord>* hits);

}  // namespace vectron::gateway
