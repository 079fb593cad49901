#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "base/fair_share.h"
#include "base/ids.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/fence.h"
#include "model/settings.h"
#include "model/shard_file.h"
#include "model/view_lease.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::cluster {

// The target shard of a request. `version` is the version of the shard's hash range
// (Epoch::version) that the gateway used for routing. Membership changes do not invalidate a route.
struct ShardRoute {
  ShardId shard;
  uint64_t version = 0;
  CatalogLookup catalog = {};  // Lets the shard reject requests based on stale collection metadata.
  // For a read that involves vectors: HashDerivedFields of the collection as the gateway knows it,
  // and the version of the shard's fence there. The shard answers only if it has the same fields,
  // so a query is never compared with the vectors of another model.
  std::optional<uint64_t> derived_fields_hash = {};
  uint64_t fence_version = 0;
};

struct ReadOptions {
  Consistency consistency = Consistency::kLinearizable;
  LogIndex min_index;  // Used with Consistency::kSession.
  Deadline deadline = kNoDeadline;
  // Optional flag that the caller sets to cancel the read. Must stay valid until the callback runs.
  const std::atomic<bool>* cancelled = nullptr;
  // If true, an in-process worker must not run the read on the calling thread, because that thread
  // has other requests that could run in parallel.
  bool must_offload = false;
  // If true, the calling thread has other requests, but its peers serve their own share. A handoff
  // then gains nothing, unless several collections or tenants have to take turns.
  bool is_thread_busy = false;
  // The work units (a measure of CPU cost, see base/budget.h) and memory that the request may still
  // use. The worker's own limits apply as well.
  std::optional<uint64_t> work_max = {};
  std::optional<uint64_t> memory_bytes_max = {};
  std::string tenant = {};  // If not empty, the read sees only this tenant.
  // See model/view_lease.h. With an index, the read uses that view or fails with ViewLostError.
  std::optional<LogIndex> view_index = {};
  ViewLease view_lease = ViewLease::kNone;
};

struct WriteRequest {
  ShardRoute route;
  WriteSession session;
  WriteOp op;
  Deadline deadline = kNoDeadline;
  // If nonzero, the write skips points that were modified after this log index or no longer exist.
  uint64_t max_mod_index = 0;
  // The hashes for which this request is the write's part. After a merge, they can be fewer than
  // the shard's, and the shard can receive several parts of one write.
  HashRange range = {};
  std::vector<TenantUsage> quotas = {};  // The shard's part of each quota, sorted by tenant.
};

// An immutable, reference-counted list of search queries. The per-shard requests of a search share
// it, because there may be many shards and the vectors may be large.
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
  // The ef_search of each vector field. The gateway sends these values because the worker's copy of
  // the cluster map may be stale. If empty, the worker uses its own values.
  std::vector<uint32_t> ef_search = {};
  ClientId client = {};  // Only workers of version 2.0.0 read it.
};

// Every read response has these fields:
// - `seen_index`: the result reflects the log entries up to this index, and no others.
// - `work_used`: the work units that the read consumed, which the gateway deducts from `work_max`.
// - `times`: for the record of the client's request.
struct SearchResponse {
  LogIndex seen_index = {};
  std::vector<std::vector<ScoredRecord>> results;  // One list per query, best first.
  // One per query, if any query requested an explanation.
  std::vector<SearchExplanation> explanations = {};
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

struct GetRequest {
  ShardRoute route;
  ReadOptions read;
  std::vector<PointId> ids;
  Select select;
};

struct GetResponse {
  LogIndex seen_index = {};
  std::vector<Record> records;  // The points that exist, in the order of `ids`.
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

struct ScrollRequest {
  ShardRoute route;
  ReadOptions read;
  ScrollQuery query;
  Select select;
  // When scrolling in id order, the page ends once its records use this much memory (MemoryBytes).
  std::optional<uint64_t> page_memory_bytes_max = {};
};

struct ScrollResponse {
  LogIndex seen_index = {};
  ScrollPage page;
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

struct CountRequest {
  ShardRoute route;
  ReadOptions read;
  // Same format as in SearchQuery. If set, the response's point_count counts only matching points.
  FilterRef filter = {};
  // If set, point_count instead counts the points that this rule may delete at once.
  std::optional<model::Expiry> expired_by = {};
};

struct CountResponse {
  LogIndex seen_index = {};
  ShardStats stats;
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

struct AggregationRequest {
  ShardRoute route;
  ReadOptions read;
  AggregationQuery query;
};

struct AggregationResponse {
  LogIndex seen_index = {};
  AggregationResult aggregation;
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

// Appends a marker entry to the shard's log. Verify and Compact take the marker's log index, so
// that all replicas act on the same position in the log.
// The RPC is named Mark on the wire.
struct AppendMarkerRequest {
  ShardRoute route;
  Deadline deadline = kNoDeadline;
  uint64_t seed_id = 0;  // If nonzero, the transfer whose kBeginSeed step waits for this marker.
};

struct AppendMarkerResult {
  LogIndex index;
};

struct VerifyRequest {
  ShardRoute route;
  ReadOptions read;       // `consistency` is ignored.
  LogIndex marker_index;  // From AppendMarkerResult::index.
};

// An order-independent hash of the ids, versions, vectors and payloads of all points.
struct ContentHash {
  uint64_t point_count = 0;
  uint64_t low = 0;
  uint64_t high = 0;

  bool operator==(const ContentHash&) const = default;
};

// A request without a shard is for the rest of the node. It erases the log entries of former
// replicas, and fails if files of such replicas remain.
struct CompactRequest {
  ShardRoute route;
  ReadOptions read;       // Only the deadline and the cancellation flag apply.
  LogIndex marker_index;  // From AppendMarkerResult::index.
};

struct CompactResult {
  uint64_t store_bytes = 0;  // Size after the compaction.
};

inline constexpr size_t kTransferChunkBytes = 1 << 20;

// Tells a worker which of its own backup targets to use. It contains no URL and no secret.
struct TargetRef {
  std::string name;
  std::string fingerprint;  // A hash of the target's configuration, which must be the worker's too.
  // The key of the job's lock, or empty if it has none. A worker that finds this object in its
  // target sees the same storage as the job.
  std::string lock_key;
};

// One step of copying a shard's files from or to a worker (ADR 61). Only steps for different files
// may overlap. The worker discards a transfer after an error, a restart or a few minutes of
// inactivity.
struct FileTransferRequest {
  enum class Step : uint8_t {
    // Starts an export by taking a snapshot that has every acknowledged write. `data` is an encoded
    // ShardDescriptor with the vector fields that the shard must have. Served by any replica.
    kExport = 1,
    kRead = 2,  // Returns the next chunk of the exported file `path` from `offset`.
    // Starts an import of `files`. Returns those that an earlier import into this shard has
    // received, and the number of points that the shard has.
    kBeginImport = 3,
    kWrite = 4,  // Writes `data` to the file `path` at `offset`. `files` may describe that file.
    // Replaces the shard with the written snapshot, and ends the transfer. The shard must belong to
    // a staging collection (one that is still being restored), and this replica must be the only
    // one that the shard has ever had.
    kImport = 5,
    kEnd = 6,  // Ends the transfer and discards its files.
    // Starts the seed of a clone's replica (see CloneCollection). It will hold this replica's data
    // as of the first marker that has the transfer's id. A transfer may have seeds of many shards.
    kBeginSeed = 7,
    kFinishSeed = 8,  // Waits for the marker at `read.min_index`, and completes the seed.
    // The worker itself accesses `target` for the only member of `files`, whose path is `path`.
    // Returns UNSUPPORTED if it has no such target. An error does not end the transfer.
    kVerifyStored = 9,  // Reads the target's copy of the file.
    kUpload = 10,
    kDownload = 11,
    // Reports on the step that has the same `path`, at once. It also keeps the transfer active.
    kGetProgress = 12,
  };
  ShardRoute route;          // Only `route.shard` is used.
  ReadOptions read;          // `consistency` is ignored.
  uint64_t transfer_id = 0;  // A random id that the caller chooses.
  Step step = Step::kEnd;
  std::string path = {};
  uint64_t offset = 0;
  std::string data = {};
  std::vector<ShardFile> files = {};
  TargetRef target = {};
  // For kImport: the version of the cluster map that declares the collection's payload indexes.
  uint64_t map_version = 0;
};

struct FileTransferResponse {
  uint64_t point_count = 0;      // For kExport, kBeginImport and kImport.
  std::vector<ShardFile> files;  // For kExport and kBeginImport.
  std::string data;              // For kRead. Empty at the end of the file.
  LogIndex index = {};           // For kFinishSeed: the last log entry that the seed includes.
  // For kGetProgress: a number that changes while the step advances, or those that it waits for do.
  uint64_t progress = 0;
  uint64_t done_bytes = 0;  // For kGetProgress: how much of its file the step has copied.
};

// A node's own access to backup targets, which its worker uses. Thread-safe.
class TargetAccess {
 public:
  // Receives the number of bytes that were just copied. An error stops the copying.
  using ProgressCallback = std::function<Status(uint64_t bytes)>;

  virtual ~TargetAccess() = default;

  // Returns how many files the node should copy at a time.
  virtual int stream_count() const = 0;
  // Performs kVerifyStored, kUpload or kDownload for the local file `path`. Blocks.
  virtual Status Copy(FileTransferRequest::Step step, const TargetRef& target,
                      const ShardFile& file, const std::string& path,
                      const ProgressCallback& on_progress) = 0;
};

// A batch of a feed, for the leader of a resharding's target (model/resharding.h) or of a standby's
// shard (model/standby.h).
struct FeedRequest {
  ShardId target;
  std::string batch;  // An encoded internal::FeedBatch.
  Deadline deadline = kNoDeadline;
};

struct FeedResponse {
  std::string progress;  // An encoded internal::FeedProgress.
};

// A read of the change feed (model/change_feed.h). `feed.range` lies within the shard's.
struct ChangesRequest {
  ShardRoute route;
  ReadOptions read;
  internal::FeedRead feed;
};

struct ChangesResponse {
  LogIndex seen_index = {};
  internal::FeedPage page;
  uint64_t work_used = 0;
  WorkerTimes times = {};
};

// A worker's interface for gateways. worker::Worker implements it in process, and a gRPC stub
// implements it for remote nodes. Thread-safe. A method may do the work on the caller's thread and
// invoke the callback inline.
//
// Errors, in addition to those specific to a request: NOT_LEADER (with a leader hint), STALE_EPOCH,
// SHARD_NOT_FOUND, UNAVAILABLE, OVERLOADED and DEADLINE_EXCEEDED. Reads may also return CANCELLED
// or RESPONSE_TOO_LARGE, and writes OUTCOME_UNKNOWN.
class WorkerApi {
 public:
  virtual ~WorkerApi() = default;

  virtual void Write(WriteRequest request, Callback<WriteResult> done) = 0;
  virtual void Search(SearchRequest request, Callback<SearchResponse> done) = 0;
  virtual void Get(GetRequest request, Callback<GetResponse> done) = 0;
  virtual void Scroll(ScrollRequest request, Callback<ScrollResponse> done) = 0;
  virtual void Count(CountRequest request, Callback<CountResponse> done) = 0;
  virtual void Aggregate(AggregationRequest request, Callback<AggregationResponse> done) = 0;

  // Returns the log index of the marker entry. Leader only.
  virtual void AppendMarker(AppendMarkerRequest request, Callback<AppendMarkerResult> done) = 0;
  // Reads and checks all of the replica's current data, then returns its content hash as of the
  // marker. Served by any replica, and may take minutes. Returns CORRUPTION if the check fails.
  virtual void Verify(VerifyRequest request, Callback<ContentHash> done) = 0;
  // Rewrites the replica's files without the data that was deleted or overwritten before the
  // marker. Served by any replica, and may take minutes. Returns DISK_FULL if there is not enough
  // free space to rewrite the live data.
  virtual void Compact(CompactRequest request, Callback<CompactResult> done) = 0;
  // A step may take hours. May also fail with CORRUPTION, DISK_FULL or MEMORY_FULL.
  virtual void TransferFiles(FileTransferRequest request, Callback<FileTransferResponse> done) = 0;

  // Leader only. Idempotent.
  virtual void Feed(FeedRequest request, Callback<FeedResponse> done) = 0;
  // Served by any replica, except that only the leader can start or renew the change log. May also
  // fail with CURSOR_EXPIRED.
  virtual void ReadChanges(ChangesRequest request, Callback<ChangesResponse> done) = 0;
};

}  // namespace vectron::cluster
