#include "shard/shard_read.h"

// Shard's aggregation queries.

namespace vectron::shard {

StatusOr<AggregationResult> Shard::Aggregate(const AggregationQuery& query,
                                             const ReadLimits& limits) const {
  if (const auto* spec = std::get_if<SparseIndexAggregation>(&query.spec)) {
    return AggregateSparseIndices(*spec, query.filter);
  }
  if (const auto* spec = std::get_if<IdSetAggregation>(&query.spec))
    return AggregateIdSets(*spec, limits);
  return AggregateField(std::get<FieldAggregation>(query.spec), query.filter, limits);
}

StatusOr<AggregationResult> Shard::AggregateField(const FieldAggregation& aggregation,
                                                  const std::string& filter,
                                                  const ReadLimits& limits) const {
  const auto read = [&](const ShardState&,
                        const FilterContext* filter_context) -> StatusOr<AggregationResult> {
    const PayloadIndexes& columns = *filter_context->columns;
    VECTRON_ASSIGN_OR_RETURN(const PayloadIndexes::VersionSet selected,
                             columns.Select(filter_context->filter, *filter_context->view));
    return columns.Aggregate(aggregation, selected, *filter_context->view, limits.bytes_max);
  };
  return ReadFrom(FilterOrAll(filter), read, &aggregation.path);
}

}  // namespace vectron::shard
