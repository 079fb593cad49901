#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/callback.h"
#include "gateway/fan_out.h"
#include "model/payload/filter.h"
#include "model/payload/filter_index_options.h"

// The read operations that FanOut executes. FanOut splits a request into parts, one per shard.

namespace vectron::gateway {

// Returns the first part that failed, or null.
template <typename Op>
const Part<Op>* FirstFailure(const std::vector<Part<Op>*>& parts) {
  const auto it = std::find_if(parts.begin(), parts.end(),
                               [](const auto* part) { return !part->outcome.ok(); });
  return it == parts.end() ? nullptr : *it;
}

template <typename Op>
SessionToken SessionTokenOf(const std::vector<Part<Op>*>& parts) {
  SessionToken token;
  token.seen.reserve(parts.size());
  for (const Part<Op>* part : parts) {
    if (!part->outcome.ok()) continue;
    // The parts of one shard are adjacent.
    if (token.seen.empty() || token.seen.back().first != part->shard().id)
      token.seen.emplace_back(part->shard().id, LogIndex());
    token.seen.back().second = std::max(token.seen.back().second, part->outcome->seen_index);
  }
  return token;
}

// Base class of the reads that send the same request to each shard, once for each of the request's
// tenants there.
struct BroadcastRead : OperationBase {
  using Input = std::string;  // The tenant, or the empty name.
  static constexpr bool kIsWrite = false;

  std::string TakeInput() const { return {}; }
  std::vector<std::pair<const cluster::ShardInfo*, std::string>> Split(
      const std::string&, const ShardPointers& shards) const;
  bool HasOnePart(const CollectionView& collection) const {
    return options.tenants.size() <= 1 &&
           ShardsOfTenants(*collection.info, options.tenants).size() == 1;
  }
  // Whether to read the records in a fetch phase, so that only those of the merged result are sent.
  bool ShouldFetch(const CollectionView& collection, const Select& select) const {
    return !is_restarted && select.includes_payload_or_vectors() && !HasOnePart(collection) &&
           IsEnabled(kPinnedViews, collection.map->cluster_version);
  }

  bool is_restarted = false;  // A fetch phase has failed, so this attempt does without one.
};

// Enforces the response size limit. A record counts once for each result list that contains it. A
// response with a single record may have any size.
class ResponseSizeLimiter {
 public:
  explicit ResponseSizeLimiter(const Limits& limits) : limits_(limits) {}

  Status Add(const Record& record);

 private:
  const Limits& limits_;
  size_t bytes_ = 0;
  size_t count_ = 0;
};

// Puts fetched records in the places of the ids that an earlier read has found in the same views.
class RecordFiller {
 public:
  // `fetched` must outlive this object.
  RecordFiller(const std::vector<Record>& fetched, const Limits& limits);

  // Keeps the entry's order value. Returns RESPONSE_TOO_LARGE once the filled entries exceed
  // Limits::response_bytes_max.
  Status Fill(Record* entry);

 private:
  absl::flat_hash_map<PointId, const Record*> records_;
  ResponseSizeLimiter limiter_;
};

// Returns RESPONSE_TOO_LARGE if the hits exceed Limits::response_bytes_max in total.
Status CheckResponseSize(const std::vector<std::vector<ScoredRecord>>& results,
                         const Limits& limits);

// Returns the options for sending `call` to its shard.
cluster::ReadOptions ShardReadOptions(const ShardCall& call, const RequestOptions& options,
                                      Deadline deadline, std::string_view tenant);

// Searches every shard and merges the top k hits.
//
// With several shards, the first phase returns only ids and scores. A second phase fetches the
// payloads and vectors of the merged top k from the same views. If that fails, the search runs
// again, and reads payloads and vectors together with the hits.
class SearchOperation : public BroadcastRead {
 public:
  using Response = cluster::SearchResponse;
  static std::string_view StageName() { return "search"; }

  SearchOperation(std::string collection, std::vector<SearchQuery> queries, Select select,
                  RequestOptions options, Callback<SearchResult> reply);

  Status CheckStrictMode(const StrictModeChecker& strict) const {
    return strict.CheckSearches(queries_.all());
  }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  Status RequireFeatures(ClusterVersion version) const;
  void Begin(Core& core, const CollectionView& collection);
  void Send(cluster::WorkerApi& worker, const Part<SearchOperation>& part, Deadline deadline,
            Callback<cluster::SearchResponse> done) const;
  size_t MemoryBytesPerShard() const { return MemoryBytes(select_); }
  size_t MemoryBytesPerRemoteShard() const;
  void Finish(Core& core, const std::vector<Part<SearchOperation>*>& parts);
  void Fail(Core& core, Status status);

 private:
  void Merge(const std::vector<Part<SearchOperation>*>& parts, SearchResult* result) const;
  void FetchTopHits(Core& core, CollectionId id, SearchResult result);
  void OnFetched(Core& core, SearchResult result, StatusOr<RecordsResult> fetched);
  void RestartSearch(Core& core);
  void RestartSearchAfterBackoff(Core& core);

  cluster::SharedQueries queries_;
  // `queries_` with the payload index options added to the filters (see AddIndexOptions).
  cluster::SharedQueries sent_queries_ = queries_;
  std::vector<uint32_t> ef_search_;  // One value per vector field of the collection.
  Select select_;
  Callback<SearchResult> reply_;
};

// Fetches points by id, in request order and without duplicates. In a multi-tenant collection, an
// id without a tenant stands for that id in every tenant, and the result is then in id order.
class GetOperation : public OperationBase {
 public:
  using Input = std::vector<PointId>;
  using Response = cluster::GetResponse;
  std::string_view StageName() const { return source_collection_.has_value() ? "fetch" : "get"; }
  static constexpr bool kIsWrite = false;

  GetOperation(std::string collection, std::vector<PointId> ids, Select select,
               RequestOptions options, Callback<RecordsResult> done);
  // Marks this as the fetch phase of a search or scroll on collection `collection_id`, so the point
  // ids are not validated or counted against the memory budget again. The fetch fails with
  // UNAVAILABLE if the collection name now refers to another collection.
  void MarkAsFetchPhase(CollectionId collection_id) {
    source_collection_ = collection_id;
    is_fetch_phase = true;
  }

  // Only the limit on the timeout applies to reads by id.
  Status CheckStrictMode(const StrictModeChecker&) const { return OkStatus(); }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  void Begin(Core&, const CollectionView& collection);
  std::vector<PointId> TakeInput();
  std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> Split(
      std::vector<PointId> ids, const ShardPointers& shards) const;
  void Send(cluster::WorkerApi& worker, const Part<GetOperation>& part, Deadline deadline,
            Callback<cluster::GetResponse> done) const;
  size_t MemoryBytesToSplit() const;
  size_t MemoryBytesPerShard() const { return MemoryBytes(select_); }
  void Finish(Core& core, const std::vector<Part<GetOperation>*>& parts);
  void Fail(Core&, Status status) { done_(std::move(status)); }

 private:
  std::vector<PointId> ids_;
  Select select_;
  Callback<RecordsResult> done_;
  std::optional<CollectionId> source_collection_;
  bool searches_tenants_ = false;
};

// Reads one page of points. With several shards, payloads and vectors are fetched in a second
// phase, as in SearchOperation.
class ScrollOperation : public BroadcastRead {
 public:
  using Response = cluster::ScrollResponse;
  static std::string_view StageName() { return "scroll"; }

  ScrollOperation(std::string collection, ScrollQuery query, Select select, RequestOptions options,
                  Callback<RecordsResult> reply);

  Status CheckStrictMode(const StrictModeChecker& strict) const {
    return strict.CheckScroll(query_);
  }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  void Begin(Core& core, const CollectionView& collection);
  void Send(cluster::WorkerApi& worker, const Part<ScrollOperation>& part, Deadline deadline,
            Callback<cluster::ScrollResponse> done) const;
  size_t MemoryBytesPerShard() const { return query_.filter.ByteSize() + MemoryBytes(select_); }
  void Finish(Core& core, const std::vector<Part<ScrollOperation>*>& parts);
  void Fail(Core&, Status status) { reply_(std::move(status)); }

 private:
  // Finishes a scroll whose results are sorted by something other than the point id.
  void FinishOrdered(Core& core, const std::vector<Part<ScrollOperation>*>& parts,
                     const std::vector<ScrollPage*>& pages, RecordsResult result);

  ScrollQuery query_;
  ScrollQuery sent_query_;  // `query_` with the payload index options added to its filter.
  Select select_;
  Callback<RecordsResult> reply_;
  std::optional<uint64_t> page_memory_bytes_max_;  // Per shard.
};

// Sums the statistics of all shards.
class StatsOperation : public BroadcastRead {
 public:
  using Response = cluster::CountResponse;
  static std::string_view StageName() { return "count"; }

  // `filter` affects only the point count.
  StatsOperation(std::string collection, FilterRef filter, RequestOptions options,
                 Callback<CollectionInfoWithStats> done);
  // See cluster::CountRequest.
  void set_expired_by(std::optional<model::Expiry> rule) { expired_by_ = std::move(rule); }
  // See IncludeBacklogOfAllReplicas. Otherwise, one replica of each shard is asked.
  void IncludeAllReplicas() { includes_all_replicas_ = true; }

  Status CheckStrictMode(const StrictModeChecker& strict) const {
    return strict.CheckCount(filter_);
  }
  Status Validate(const cluster::CollectionInfo&, const Limits&) const {
    return CheckFilterLimits(filter_.size_stats());
  }
  void Begin(Core&, const CollectionView& collection) {
    collection_ = collection;
    sent_filter_ = filter_;
    AddIndexOptions(collection->payload_schema, &sent_filter_);
  }
  void Send(cluster::WorkerApi& worker, const Part<StatsOperation>& part, Deadline deadline,
            Callback<cluster::CountResponse> done) const;
  size_t MemoryBytesPerShard() const { return filter_.ByteSize(); }
  void Finish(Core& core, const std::vector<Part<StatsOperation>*>& parts);
  void Fail(Core&, Status status) { done_(std::move(status)); }

 private:
  CollectionView collection_;
  FilterRef filter_;
  FilterRef sent_filter_;  // `filter_` with the payload index options added.
  std::optional<model::Expiry> expired_by_;
  bool includes_all_replicas_ = false;
  Callback<CollectionInfoWithStats> done_;
};

}  // namespace vectron::gateway
