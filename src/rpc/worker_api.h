#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/callback.h"
#include "common/clock.h"
#include "common/data_ops.h"
#include "common/fence.h"
#include "common/ids.h"

namespace vectron::rpc {

// Where a request was routed to, and by which state of the shard's range (Epoch::version): who its
// members are makes no difference.
struct ShardRoute {
  ShardId shard;
  uint64_t version = 0;
  CatalogStamp catalog = {};
};

struct ReadOptions {
  Consistency consistency = Consistency::kLinearizable;
  LogIndex min_index;  // of kSession
  Deadline deadline = kNoDeadline;
  // If not null: set by the caller once it no longer wants the answer, and valid until
  // that was given.
  const std::atomic<bool>* cancelled = nullptr;
  // The calling thread has other requests to see to: a worker in the same process does
  // not work on it.
  bool caller_is_wanted = false;
  // What is left of the request's budget. The worker's own limits apply as well.
  std::optional<uint64_t> work_max = {};
  std::optional<uint64_t> memory_bytes_max = {};
};

struct WriteRequest {
  ShardRoute route;
  WriteSession session;
  WriteOp op;
  Deadline deadline = kNoDeadline;
  // Points that were written after this log index, or are gone, are left out; 0: none is.
  uint64_t not_after = 0;
};

// The queries of a search: of all the requests that bring it to its shards, which may be many
// and the vectors long. A value; copies share what does not change.
class SharedQueries {
 public:
  SharedQueries() : SharedQueries(std::vector<SearchQuery>()) {}
  SharedQueries(std::vector<SearchQuery> queries)  // NOLINT(google-explicit-constructor)
      : queries_(std::make_shared<const std::vector<SearchQuery>>(std::move(queries))) {}

  size_t size() const { return queries_->size(); }
  bool empty() const { return queries_->empty(); }
  const SearchQuery& operator[](size_t i) const { return (*queries_)[i]; }
  const std::vector<SearchQuery>& all() const { return *queries_; }
  auto begin() const { return queries_->begin(); }
  auto end() const { return queries_->end(); }

 private:
  std::shared_ptr<const std::vector<SearchQuery>> queries_;
};

struct SearchRequest {
  ShardRoute route;
  ReadOptions read;
  SharedQueries queries;
  Select select;
  // The ef_search of each of the collection's vectors, as the request resolved it; the worker's own
  // map may lag. Empty: the worker's.
  std::vector<uint32_t> ef_search = {};
};

// Of every answer to a read: it shows all entries up to `read_index`, and none after
// `seen_index`. What lies between was applied while the read was executed; it may show.
// `work_used` is what the gateway charges to the request's budget.
struct SearchResponse {
  LogIndex read_index;
  LogIndex seen_index;
  std::vector<std::vector<ScoredRecord>> results;    // one a query, best first
  std::vector<SearchExplanation> explanations = {};  // one a query, if any of them asked for it
  uint64_t work_used = 0;
};

struct GetRequest {
  ShardRoute route;
  ReadOptions read;
  std::vector<PointId> ids;
  Select select;
};

struct GetResponse {
  LogIndex read_index;
  LogIndex seen_index;
  std::vector<Record> records;  // those that exist, in the order of `ids`
  uint64_t work_used = 0;
};

struct ScrollRequest {
  ShardRoute route;
  ReadOptions read;
  ScrollQuery query;
  Select select;
  // A page in id order ends once its records have so many MemoryBytes.
  std::optional<uint64_t> page_memory_bytes_max = {};
};

struct ScrollResponse {
  LogIndex read_index;
  LogIndex seen_index;
  ScrollPage page;
  uint64_t work_used = 0;
};

struct CountRequest {
  ShardRoute route;
  ReadOptions read;
  // As in SearchQuery. With one, the answer's point_count is that of the points that pass.
  std::string filter = {};
};

struct CountResponse {
  LogIndex read_index;
  LogIndex seen_index;
  ShardStats stats;
  uint64_t work_used = 0;
};

struct TallyRequest {
  ShardRoute route;
  ReadOptions read;
  TallyQuery query;
};

struct TallyResponse {
  LogIndex read_index;
  LogIndex seen_index;
  TallyResult tally;
  uint64_t work_used = 0;
};

// Puts a mark into the shard's log, by which its replicas can be compared.
struct MarkRequest {
  ShardRoute route;
  Deadline deadline = kNoDeadline;
};

struct MarkResult {
  LogIndex index;
};

struct VerifyRequest {
  ShardRoute route;
  ReadOptions read;  // `consistency` says nothing here
  LogIndex mark;
};

// Of ids, versions, vectors and payloads of all points, whatever their order.
struct ContentHash {
  uint64_t point_count = 0;
  uint64_t low = 0;
  uint64_t high = 0;

  bool operator==(const ContentHash&) const = default;
};

struct CompactRequest {
  ShardRoute route;
  ReadOptions read;  // only the deadline and the cancellation apply
  LogIndex mark;
};

struct CompactResult {
  uint64_t store_bytes = 0;  // after the compaction
};

// What a worker offers to gateways; implemented by worker::Worker in the same
// process and by a gRPC stub for another one. Thread-safe. A call may answer
// inline, after having done the work on the caller's thread.
//
// Errors besides those of the request itself: NOT_LEADER (with hint), STALE_EPOCH,
// SHARD_NOT_FOUND, UNAVAILABLE, OVERLOADED, DEADLINE_EXCEEDED; for reads CANCELLED and
// RESPONSE_TOO_LARGE; for writes OUTCOME_UNKNOWN.
class WorkerApi {
 public:
  virtual ~WorkerApi() = default;

  virtual void Write(WriteRequest request, Callback<WriteResult> done) = 0;
  virtual void Search(SearchRequest request, Callback<SearchResponse> done) = 0;
  virtual void Get(GetRequest request, Callback<GetResponse> done) = 0;
  virtual void Scroll(ScrollRequest request, Callback<ScrollResponse> done) = 0;
  virtual void Count(CountRequest request, Callback<CountResponse> done) = 0;
  virtual void Tally(TallyRequest request, Callback<TallyResponse> done) = 0;

  // Where the mark stands in the log. By the leader.
  virtual void Mark(MarkRequest request, Callback<MarkResult> done) = 0;
  // Any replica: what it held at the mark, once it has read all that it holds now and found it
  // intact; may take minutes. CORRUPTION if it is not.
  virtual void Verify(VerifyRequest request, Callback<ContentHash> done) = 0;
  // Any replica: removes from its files all that was deleted or overwritten before the mark. May
  // take minutes. DISK_FULL if there is no room to rewrite the live data.
  virtual void Compact(CompactRequest request, Callback<CompactResult> done) = 0;
};

}  // namespace vectron::rpc
