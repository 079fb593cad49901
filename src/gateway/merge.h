#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "gateway/fan_out.h"
#include "model/collection.h"
#include "model/data_ops.h"

// Pure functions that split requests by shard and merge the responses.

namespace vectron::gateway {

// Splits `op` by id hash, preserving the order of points and ids. `shards` must be sorted by range
// and cover the hash of every id in `op`. Shards that get no points are omitted, unless `op` is a
// ChangeIdSet or a DeleteTenant, which go to every shard. An AtomicBatch goes whole to the shard of
// its first id.
std::vector<std::pair<const cluster::ShardInfo*, WriteOp>> SplitWrite(WriteOp op,
                                                                      const ShardPointers& shards);
std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> SplitIds(
    std::vector<PointId> ids, const ShardPointers& shards);
// Undoes SplitWrite, except for the relative order of points from different shards. `pieces` must
// not be empty.
WriteOp JoinWrite(std::vector<WriteOp> pieces);

// Returns the distinct ids of the points that `op` affects, in request order.
std::vector<PointId> IdsOf(const WriteOp& op);
// Removes duplicate ids, keeping the first occurrence.
std::vector<PointId> DeduplicateIds(std::vector<PointId> ids);

enum class ScoreOrder { kSmallestFirst, kLargestFirst };

// Returns the best `k` hits of `lists`, best first, with ties in id order. Moves the records out of
// `lists`.
std::vector<ScoredRecord> MergeTopK(const std::vector<std::vector<ScoredRecord>*>& lists,
                                    uint32_t k, ScoreOrder order);
// Returns the sort order of a query's hits. For queries that score by example vectors, such as
// recommendations, larger is better regardless of the metric.
ScoreOrder ScoreOrderOf(const SearchQuery& query, Metric metric);

// Returns the first `limit` records of the shards' pages in id order. Moves the records out of
// `pages`.
ScrollPage MergePages(const std::vector<ScrollPage*>& pages, uint32_t limit);

// Returns the first `limit` records by order_value, with ties in id order. Moves the records out of
// `pages`.
std::vector<Record> MergeByOrderValue(const std::vector<ScrollPage*>& pages, bool is_descending,
                                      uint32_t limit);

// Truncates the page to at most `bytes_max` bytes of records, but always keeps the first record.
void TruncatePage(size_t bytes_max, ScrollPage* page);

// Sorts `counts` by descending frequency, and keeps the first `limit` (0 keeps all). Ties keep
// their order.
void KeepMostFrequent(uint32_t limit, std::vector<std::pair<AggregationValue, uint64_t>>* counts);

// Merges `other` into `token`, keeping the larger log index for each shard.
void MergeSessionToken(const SessionToken& other, SessionToken* token);

// Returns `found` in the order of `ids`, which must be distinct.
std::vector<Record> OrderByIds(const std::vector<PointId>& ids, std::vector<Record> found);

}  // namespace vectron::gateway
