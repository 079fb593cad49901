#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/data_ops.h"
#include "shard/read/point_order.h"
#include "shard/read/read_context.h"
#include "shard/shard_options.h"

namespace vectron::shard {

class Explainer;

// Executes reads in one view of a shard, so that all of them see the same state. Get one from
// Shard::Read. A read may fail with DEADLINE_EXCEEDED, CANCELLED, or RESPONSE_TOO_LARGE as soon as
// the records read exceed `limits`. Not thread-safe.
class ShardReader {
 public:
  explicit ShardReader(ReadContext* context) : context_(*context), view_(context->view()) {}

  const ReadView& view() const { return view_; }

  // Returns hits best first, with ties broken by id. Sets each hit's `version` only if `select`
  // requests payloads or vectors. Returns INVALID_ARGUMENT for an invalid query. If `explanation`
  // is not null, it receives the plan and timings.
  StatusOr<std::vector<ScoredRecord>> Search(const SearchQuery& query, const Select& select,
                                             const ReadLimits& limits,
                                             SearchExplanation* explanation);
  // Returns the points that exist, in the order of `ids`.
  StatusOr<std::vector<Record>> Get(std::span<const PointId> ids, const Select& select,
                                    const ReadLimits& limits) const;
  // Returns one page. A page in id order ends early at the byte limit.
  StatusOr<ScrollPage> Scroll(const ScrollQuery& query, const Select& select,
                              const ReadLimits& limits);
  StatusOr<uint64_t> Count(const FilterRef& filter, std::string_view tenant);
  StatusOr<AggregationResult> Aggregate(const AggregationQuery& query, const ReadLimits& limits);

 private:
  // Calls `visit` with the position and the record of each of `count` points that exists, until it
  // returns false.
  Status ForEachPoint(size_t count, absl::FunctionRef<const PointId&(size_t)> id_at,
                      const Select& select,
                      absl::FunctionRef<StatusOr<bool>(size_t, Record)> visit) const;

  StatusOr<ScrollPage> ScrollAll(const ScrollQuery& query, const Select& select,
                                 const ReadLimits& limits) const;
  StatusOr<ScrollPage> ScrollSelected(const ScrollQuery& query, const Select& select,
                                      const ReadLimits& limits, Explainer* explainer);
  StatusOr<std::vector<OrderedPoint>> FirstSelected(const ScrollQuery& query,
                                                    std::string_view tenant,
                                                    const NumberSet& selected, size_t count_max);
  StatusOr<ScrollPage> ScrollIdSet(const ScrollQuery& query, const ReadLimits& limits) const;

  // Returns the VALUES index of a field, or null if reading `count` payloads is the better way.
  StatusOr<const index::Postings*> FindValues(const PayloadPath& path, std::string_view tenant,
                                              uint64_t count);
  // Calls `use` with a VALUES index that has the `selected` points, and with their scopes in it.
  // That is the shard's index, or one that is made from their payloads if they are few.
  Status WithValues(
      const PayloadPath& path, std::string_view tenant, const NumberSet& selected,
      absl::FunctionRef<Status(const index::Postings&, const std::vector<std::string>&)> use);

  StatusOr<AggregationResult> AggregateBy(const FieldAggregation& spec, const FilterRef& filter,
                                          const ReadLimits& limits);
  StatusOr<AggregationResult> AggregateBy(const StatisticsAggregation& spec,
                                          const FilterRef& filter, const ReadLimits& limits);
  StatusOr<AggregationResult> AggregateBy(const SparseIndexAggregation& spec,
                                          const FilterRef& filter, const ReadLimits& limits);
  StatusOr<AggregationResult> AggregateBy(const TermAggregation& spec, const FilterRef& filter,
                                          const ReadLimits& limits);
  // Counts the postings of the points that match.
  StatusOr<index::PostingCounter> CounterOf(const index::Postings& postings,
                                            const FilterRef& filter, std::string_view tenant);
  StatusOr<AggregationResult> AggregateBy(const IdSetAggregation& spec, const FilterRef&,
                                          const ReadLimits& limits) const;
  StatusOr<AggregationResult> AggregateBy(const TenantAggregation& spec, const FilterRef&,
                                          const ReadLimits& limits) const;

  ReadContext& context_;
  const ReadView& view_;
};

}  // namespace vectron::shard
