#include "shard/shard_read.h"

// Shard's aggregation queries.

namespace vectron::shard {

StatusOr<TallyResult> Shard::Tally(const TallyQuery& query, const ReadLimits& limits) const {
  if (const auto* of = std::get_if<IndexTally>(&query.of)) {
    return TallyIndices(*of, query.filter);
  }
  if (const auto* of = std::get_if<IdSetTally>(&query.of)) return TallyIdSets(*of, limits);
  return TallyField(std::get<FieldTally>(query.of), query.filter, limits);
}

StatusOr<TallyResult> Shard::TallyField(const FieldTally& tally, const std::string& filter,
                                        const ReadLimits& limits) const {
  const auto read = [&](const State&, const Filtering* filtering) -> StatusOr<TallyResult> {
    const FieldColumns& columns = *filtering->columns;
    VECTRON_ASSIGN_OR_RETURN(const FieldColumns::Numbers selected,
                             columns.Select(filtering->filter, *filtering->moment));
    return columns.Tally(tally, selected, *filtering->moment, limits.bytes_max);
  };
  return ReadFrom(FilterOrAll(filter), read, &tally.path);
}

}  // namespace vectron::shard
