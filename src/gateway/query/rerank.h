#pragma once

#include <cstddef>
#include <vector>

#include "base/budget.h"
#include "gateway/query/query_plan.h"

// Pure functions that prepare a RerankQuery for its model (ADR 93).

namespace vectron::gateway {

// A short request can have many stored texts sent to a provider, which may charge for each. This
// limits their number in one request.
inline constexpr size_t kRerankTextsMax = 10'000;

struct RerankCandidates {
  std::vector<ScoredRecord> hits;
  std::vector<TextInputPtr> texts;  // One for each hit. None is empty.
  bool has_omissions = false;       // Whether a hit without text was left out.
};

// `tree` must hold a RerankQuery. Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status CheckRerank(const QueryTree& tree);

// Takes the distinct hits of the node's prefetches, except those without text, and charges their
// texts to `memory`. Returns INVALID_ARGUMENT if there are hits, but none has text.
StatusOr<RerankCandidates> TakeRerankCandidates(QueryNode* node, MemoryCharge* memory);

}  // namespace vectron::gateway
