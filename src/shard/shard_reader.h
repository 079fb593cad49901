#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "model/data_ops.h"
#include "model/payload/path.h"
#include "shard/batch_tracker.h"
#include "shard/payload_indexer.h"
#include "shard/shard_options.h"
#include "shard/state_holder.h"
#include "storage/database.h"

namespace vectron::shard {

class Explainer;
struct FilterContext;
struct RecordHeader;
struct ShardState;

// One state of a shard for several searches. See Shard::SearchAtomically.
struct PinnedState {
  // The watch must begin before the snapshot.
  const BatchTracker::Watch batches;
  const std::shared_ptr<const ShardState> state;
  const std::unique_ptr<storage::Snapshot> snapshot;
};

// Executes a shard's reads: search, get, scroll, count and aggregation.
//
// Invariants: a read uses a single ShardState, which must have finished recovery. An epoch guard
// (epoch-based reclamation) keeps that state alive during the read. The score, vectors and payload
// of a returned point belong to the same version of the point. A read that finds corruption marks
// the state as corrupt.
//
// Thread-safe, with no mutable state of its own. A read that needs no payload indexes takes none of
// the shard's locks. Other reads first get a read view from PayloadIndexer, before they take the
// epoch guard. Getting the view may wait for Apply or for the index of a payload field to be built.
class ShardReader {
 public:
  // All arguments must outlive this object.
  ShardReader(const Clock* clock, const StateHolder* states, const PayloadIndexer* payload_indexer)
      : clock_(*clock), states_(*states), payload_indexer_(*payload_indexer) {}

  // See the methods of the same names in Shard.
  StatusOr<std::vector<ScoredRecord>> Search(const SearchQuery& query, const Select& select,
                                             const ReadLimits& limits,
                                             SearchExplanation* explanation,
                                             const PinnedState* pinned) const;
  StatusOr<std::vector<Record>> Get(std::span<const PointId> ids, const Select& select,
                                    const ReadLimits& limits) const;
  StatusOr<ScrollPage> Scroll(const ScrollQuery& query, const Select& select,
                              const ReadLimits& limits) const;
  StatusOr<uint64_t> Count(const FilterRef& filter, std::string_view tenant) const;
  StatusOr<AggregationResult> Aggregate(const AggregationQuery& query,
                                        const ReadLimits& limits) const;

 private:
  // Returns read(state, filter_context), called under an epoch guard. The context is null if
  // `filter` and `tenant` are empty. If `order_or_facet_path` is not null, also prepares the
  // payload index of that payload field, so that `read` can get the field's values from the index.
  template <typename Read>
  auto ReadFrom(const FilterRef& filter, std::string_view tenant, Read&& read,
                const PayloadPath* order_or_facet_path = nullptr) const;

  StatusOr<std::vector<ScoredRecord>> SearchIn(const ShardState& state, const SearchQuery& query,
                                               const FilterContext* filter_context,
                                               const Select& select, const ReadLimits& limits,
                                               const PinnedState* pinned,
                                               Explainer* explainer) const;
  // Returns the up to k points among `ids` that the query ranks first, as of `snapshot`.
  StatusOr<std::vector<PointId>> BestOf(const ShardState& state, const SearchQuery& query,
                                        const FilterContext* filter_context,
                                        const storage::Snapshot& snapshot,
                                        std::vector<PointId> ids) const;
  // Adds the payloads and vectors that `select` requests to the hits in `results`. The search that
  // found the hits saw the log up to `searched_log_index`. Points written after that log index are
  // rescored, so that each hit's score, vectors and payload belong to the same version. Returns
  // false if any hit now scores worse, or was removed because it was deleted or no longer matches.
  StatusOr<bool> FillRecords(const ShardState& state, const SearchQuery& query,
                             LogIndex searched_log_index, const FilterContext* filter_context,
                             const Select& select, const ReadLimits& limits,
                             const storage::Snapshot& snapshot,
                             std::vector<ScoredRecord>* results) const;
  // Scores a stored point. Returns nullopt if it lacks the vector or cannot match the query.
  StatusOr<std::optional<float>> ScoreStoredPoint(const ShardState& state, const SearchQuery& query,
                                                  std::string_view key, const RecordHeader& header,
                                                  const storage::Snapshot& snapshot) const;
  StatusOr<std::vector<Record>> GetFrom(const ShardState& state, std::span<const PointId> ids,
                                        const Select& select, const ReadLimits& limits) const;
  StatusOr<ScrollPage> ScrollUnfiltered(const ShardState& state, const ScrollQuery& query,
                                        const Select& select, const ReadLimits& limits) const;
  StatusOr<ScrollPage> ScrollFiltered(const ShardState& state, const ScrollQuery& query,
                                      const FilterContext& filter_context, const Select& select,
                                      const ReadLimits& limits, Explainer* explainer) const;
  StatusOr<ScrollPage> ScrollOrdered(const ScrollQuery& query, const Select& select,
                                     const ReadLimits& limits, Explainer* explainer) const;
  StatusOr<ScrollPage> ScrollIdSet(const ScrollQuery& query, const ReadLimits& limits) const;
  StatusOr<AggregationResult> AggregateField(const FieldAggregation& aggregation,
                                             const FilterRef& filter,
                                             const ReadLimits& limits) const;
  // Points that are written concurrently may or may not be counted.
  StatusOr<AggregationResult> AggregateSparseIndices(const SparseIndexAggregation& spec,
                                                     const FilterRef& filter,
                                                     std::string_view tenant) const;
  StatusOr<AggregationResult> AggregateIdSets(const IdSetAggregation& spec,
                                              const ReadLimits& limits) const;
  StatusOr<AggregationResult> AggregateTenants(const TenantAggregation& spec,
                                               std::string_view tenant) const;

  const Clock& clock_;
  const StateHolder& states_;
  const PayloadIndexer& payload_indexer_;
};

}  // namespace vectron::shard
