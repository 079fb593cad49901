#pragma once

#include <cmath>
#include <cstdint>

#include "index/common/effort.h"
#include "model/data_ops.h"

namespace vectron::shard {

// The recall target of a search for which nobody has set an effort, if its index needs a target.
inline constexpr double kDefaultRecall = 0.95;

// Returns the effort of a search in one of `shard_count` shards. This is the only place that
// chooses among the settings. The first of these applies:
//
// 1. The query's `ef`.
// 2. The query's `recall`. The gateway fills it in with the vector field's target, if there is one.
// 3. The vector field's `ef_search`, unless that has its default value.
// 4. The default of the index.
inline index::Effort ResolveEffort(const model::SearchParams& params, uint32_t ef_search,
                                   uint32_t shard_count) {
  if (params.ef() != 0) return {.ef = params.ef()};
  if (params.recall() != 0) return {.recall = params.recall()};
  // `ef_search` applies to the merged result. A shard has only its share of the nearest points, and
  // a smaller graph. The square root keeps recall level on real data (ADR 28).
  const auto ef = static_cast<uint32_t>(std::ceil(ef_search / std::sqrt(shard_count)));
  const bool is_default = ef_search == model::IndexSettings::default_instance().ef_search();
  return {.ef = ef, .recall = is_default ? kDefaultRecall : 0};
}

}  // namespace vectron::shard
