#pragma once

#include <string_view>

#include "base/error.h"
#include "index/postings/postings.h"
#include "model/data_ops.h"

namespace vectron::shard {

// Runs `spec` on the `postings` of its text index, for the points of `tenant` (all if it is empty)
// that `counter` counts. Lists only the terms that such a point has.
StatusOr<AggregationResult> CountTerms(const TermAggregation& spec, const index::Postings& postings,
                                       const index::PostingCounter& counter,
                                       std::string_view tenant);

}  // namespace vectron::shard
