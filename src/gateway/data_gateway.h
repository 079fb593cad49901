#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/budget.h"
#include "base/callback.h"
#include "base/clock.h"
#include "cluster/placement_api.h"
#include "gateway/query/query_tree.h"
#include "gateway/request_trace.h"
#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::gateway {

class CatalogSnapshot;
class ShardViews;

// Decides whether a request may use a collection. The gateway calls it whenever the request or one
// of its stages (the internal reads that make up a query) resolves a collection name. The guard
// checks the same metadata that the gateway routes with, so a concurrent alias change cannot
// redirect the request to an unchecked collection. Thread-safe.
class CollectionGuard {
 public:
  virtual ~CollectionGuard() = default;

  // `name` is a collection's name or an alias, and `info` is null if no such collection exists.
  // If the gateway's metadata turns out to be outdated, the gateway calls Admit again, unless Admit
  // returned RATE_LIMITED.
  virtual Status Admit(const std::string& name, const cluster::CollectionInfo* info,
                       const Tenants& tenants) = 0;
};

// An embedding model that a request used for a vector field.
struct FieldModel {
  std::string field;
  std::string model;
};

struct RequestOptions {
  // kNoDeadline selects the gateway's default timeout.
  Deadline deadline = kNoDeadline;
  // For a write by filter or a batch, which take several steps. If set, each step has this much
  // time, and `deadline` does not end the write.
  std::optional<Duration> step_timeout = {};
  // May be null. The caller sets the flag to true to cancel the request, which then usually fails
  // with CANCELLED. Must remain valid until the callback runs. A write of several steps ignores it.
  const std::atomic<bool>* cancelled = nullptr;
  Consistency consistency = Consistency::kLinearizable;
  SessionToken session;        // Used with Consistency::kSession.
  bool allow_partial = false;  // Searches only: skip shards that do not respond.
  // Reads only. See cluster::ReadOptions.
  bool must_offload = false;
  bool is_thread_busy = false;
  // Writes only. The client's exactly-once session, which lets the client retry safely after the
  // gateway has stopped retrying. If the session id is 0, the gateway uses one of its own sessions.
  WriteSession write_session;
  // Only for writes that list point ids. If not null, holds the version at which the caller read
  // each point. The write skips points that have been modified or deleted since then.
  std::shared_ptr<const std::map<PointId, uint64_t>> expected_versions;
  // Writes only. The models that computed the write's vectors, from EmbedResult. The write is
  // rejected if one of the fields records another model by now.
  std::vector<FieldModel> embedding_models = {};
  std::optional<uint64_t> timeout_s;  // The timeout that the client specified, if any.
  // Who issued the request: a client, or the server itself, either as part of a write by filter or
  // as another internal read, such as a stage of a query. kInternalRead requests are exempt from
  // strict mode (a collection's limits on requests). kKeyChange writes a key marker (KeyMarkerOf).
  // kFill finds or stores missing derived vectors. It is exempt from strict mode and from quotas,
  // and skips points that no longer exist.
  enum class Origin : uint8_t { kClient, kFilteredWrite, kInternalRead, kKeyChange, kFill };
  Origin origin = Origin::kClient;
  // Writes only. Leaves the texts that the write changes to the backfill, with a warning.
  bool defers_embedding = false;
  // Set by the gateway if its cached map shows none. Otherwise it would embed the texts first.
  bool expects_no_derived_fields = false;
  bool is_background = false;  // See EmbeddingRequest.
  // The request's work and memory limits. Set by the gateway and shared by all reads that make up a
  // query.
  std::shared_ptr<Budget> budget = nullptr;
  // The metadata shared by all stages of one client request. If null, the request creates its own.
  std::shared_ptr<CatalogSnapshot> catalog = nullptr;
  // Reads that share this see one state of each shard, or fail with ViewLostError. If null, the
  // request creates its own where it needs one.
  std::shared_ptr<ShardViews> views = nullptr;
  std::shared_ptr<CollectionGuard> guard = nullptr;  // Null allows every collection.
  // The tenants that the request is for, sorted and distinct. Without any, a read covers all
  // tenants, and a write must have qualified ids.
  Tenants tenants = {};
  // Limits that the caller's credential carries for its tenant, or null. `guard` keeps them alive.
  const model::TenantLimits* tenant_limits = nullptr;
  // If true, reads normalize the returned vectors of fields that use the cosine metric, as Qdrant
  // does. If false, they return the vectors as they were written.
  bool normalize_cosine = false;
  ClientId client = {};  // Whose share of the node's request memory `budget` uses.
  // Receives the stages of a client's request. Null for the server's own requests.
  std::shared_ptr<RequestTrace> trace = nullptr;
};

// Adds `warning` to the response of the client's request, if there is one.
inline void AddWarning(const RequestOptions& options, const Warning& warning) {
  if (options.trace != nullptr) options.trace->AddWarning(warning);
}

// The result of a write. If every shard applied it, `status` is OK and the lists are empty.
// Otherwise, every id in the request is in exactly one list.
struct MergedWriteResult {
  Status status;
  std::vector<PointId> done;
  std::vector<PointId> not_done;
  std::vector<PointId> unknown;
  uint64_t changed_count = 0;
  SessionToken token;
  // One entry for each shard that committed its part of the write: the ids sent to the shard, and
  // the shard's result. Filled only if RequestOptions::expected_versions is set.
  struct CommittedPart {
    std::vector<PointId> ids;
    WriteResult result;
  };
  std::vector<CommittedPart> committed_parts = {};
  std::vector<uint64_t> step_counts = {};  // See WriteResult.
};

// Counts a request's result against its memory budget until the REST or gRPC handler has encoded
// the result. May be null.
using ResultMemory = std::shared_ptr<MemoryCharge>;

// A text in a request, and the place for its embedding. The pointers and `field` point into the
// request.
struct TextSlot {
  // How much the request depends on the vector, from most to least. Without it, the place stays
  // empty.
  enum class Need : uint8_t {
    kRequired,
    kUnlessRejected,  // The model may reject the text.
    kIfAvailable,     // The provider may also fail, and has only a few seconds.
    kIfStored,        // The provider is not asked.
  };

  std::string_view field;  // The name of the vector field.
  TextInputPtr input;
  std::vector<float>* vector = nullptr;
  // The other members are only for documents.
  uint64_t* text_hash = nullptr;
  // A point that may have this text's vector already. Usually the one that is being written.
  std::optional<PointId> stored_in = {};
  Need need = Need::kRequired;
};

struct EmbedResult {
  std::vector<FieldModel> models;
  ResultMemory memory = nullptr;                  // Covers the vectors.
  std::map<size_t, std::string> rejections = {};  // The model's reasons, by index of the slot.
  std::vector<std::string> failed_fields = {};    // See TextSlot::Need::kIfAvailable.
};

// Selects points that lack the vector of a derived field.
struct FillRequest {
  std::string field;
  std::optional<PointId> from = {};  // Inclusive.
  uint32_t limit = 100;
  FilterRef filter = {};
};

struct FillResult {
  struct Rejection {
    PointId id;
    std::string reason;
  };
  uint64_t embedded_count = 0;
  std::vector<PointId> textless;
  std::vector<Rejection> rejections;
  std::optional<PointId> next;  // The start of the next page, if there is one.
  SessionToken token;
};

// How a hit fared in one node of a query tree.
struct PrefetchResult {
  bool is_found = false;                   // Whether the node returned the point.
  std::optional<float> score = {};         // Absent if the node does not score its hits.
  std::vector<PrefetchResult> inner = {};  // If found, one for each of the node's prefetches.
};

// An error that one query of a batch caused.
struct QueryError {
  Status status;
  std::optional<PointId> missing_point = {};
};

struct SearchResult {
  std::vector<std::vector<ScoredRecord>> results;  // One list per query, best first.
  std::vector<ShardId> missing_shards;             // Empty unless allow_partial is set.
  SessionToken token;
  // How one shard executed a query that has `explain` set.
  struct Explanation {
    size_t query = 0;
    ShardId shard;
    SearchExplanation search;
  };
  std::vector<Explanation> explanations = {};
  ResultMemory memory = nullptr;
  // Both are keyed by the index of a query. A query that requested prefetch results has one for
  // each hit, which describes the root. A query with an error has no hits.
  std::map<size_t, std::vector<PrefetchResult>> prefetch_results = {};
  std::map<size_t, QueryError> errors = {};
  // For each query that requested them, the highlights of each hit.
  std::map<size_t, std::vector<std::vector<Highlight>>> highlights = {};
};

// The result of a distance matrix query.
struct DistanceMatrixResult {
  std::vector<PointId> ids;                        // The sampled points, sorted.
  std::vector<std::vector<ScoredRecord>> nearest;  // The neighbors of each id, excluding itself.
  SessionToken token;
  ResultMemory memory = nullptr;
};

struct GroupsResult {
  struct Group {
    AggregationValue value;
    std::vector<ScoredRecord> hits;  // Best first.
  };
  std::vector<Group> groups;  // Ordered by their best hit.
  SessionToken token;
  std::vector<SearchResult::Explanation> explanations = {};
  ResultMemory memory = nullptr;
};

struct MergedAggregationResult {
  AggregationResult aggregation;  // Merged over all shards.
  SessionToken token;
  ResultMemory memory = nullptr;
};

struct CountResult {
  uint64_t count = 0;
  SessionToken token;
};

struct RecordsResult {
  std::vector<Record> records;
  std::optional<PointId> next;  // Scrolls only: the start of the next page.
  SessionToken token;
  std::vector<SearchResult::Explanation> explanations = {};
  ResultMemory memory = nullptr;
};

// Reads and writes the points of a collection. Multi-stage queries and writes by filter are built
// from these calls alone. Gateway adds administration.
//
// The gateway validates requests, routes them using the cached ClusterMap, fans them out to shards
// and merges the responses. It retries after NOT_LEADER, STALE_EPOCH and SHARD_NOT_FOUND. It also
// retries a write whose response was lost, which is safe because shards deduplicate writes by their
// write session. Thread-safe.
class DataGateway {
 public:
  virtual ~DataGateway() = default;

  // Returns the collection's current metadata. If `options.catalog` is set, the result comes from
  // that snapshot, and the caller must confirm that the snapshot is current.
  virtual void FindCollection(std::string name, RequestOptions options,
                              Callback<cluster::CollectionInfo> done) = 0;

  // The callback receives an error only if the whole request was rejected before anything was sent,
  // such as INVALID_ARGUMENT for an invalid point. Other errors are in MergedWriteResult::status.
  virtual void Write(std::string collection, WriteOp op, RequestOptions options,
                     Callback<MergedWriteResult> done) = 0;

  // Fills in the vectors of `slots`, which must stay valid until `done` is called. Documents need
  // write access to the collection. Write does not accept text, so RunWrite calls this first. Query
  // and QueryGroups call it themselves. Errors: INVALID_ARGUMENT if a text does not fit its vector
  // field, LIMIT_EXCEEDED, COLLECTION_NOT_FOUND, and those of Embedder::Embed.
  virtual void Embed(std::string collection, std::vector<TextSlot> slots, TextRole role,
                     RequestOptions options, Callback<EmbedResult> done) = 0;
  // Embeds the texts of one page of points that lack a derived vector, and stores the vectors. It
  // needs write access. Errors: those of Scroll, Embed and Write.
  virtual void Fill(std::string /*collection*/, FillRequest /*request*/, RequestOptions /*options*/,
                    Callback<FillResult> done) {
    done(MakeError(Reason::kUnsupported, "this gateway has no derived vectors"));
  }
  // Returns the score of each of `texts`, with the errors of Embedder::Embed. Only the stages of a
  // query call this, after the query was authorized, so wrappers of the gateway do not forward it.
  virtual void Rerank(const std::string& /*collection*/, const RerankQuery& /*query*/,
                      const std::vector<TextInputPtr>& /*texts*/, const RequestOptions& /*options*/,
                      Callback<std::vector<float>> done) {
    done(MakeError(Reason::kUnsupported, "only a query can rerank"));
  }

  virtual void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                      RequestOptions options, Callback<SearchResult> done) = 0;
  virtual void Get(std::string collection, std::vector<PointId> ids, Select select,
                   RequestOptions options, Callback<RecordsResult> done) = 0;
  virtual void Scroll(std::string collection, ScrollQuery query, Select select,
                      RequestOptions options, Callback<RecordsResult> done) = 0;
  virtual void Count(std::string collection, FilterRef filter, RequestOptions options,
                     Callback<CountResult> done) = 0;

  virtual void Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                         Callback<MergedAggregationResult> done) = 0;

  // Runs query trees. SearchResult::results has one list per query.
  virtual void Query(std::string collection, std::vector<QueryTree> queries, Select select,
                     RequestOptions options, Callback<SearchResult> done) = 0;
  virtual void QueryGroups(std::string collection, GroupQuery query, Select select,
                           RequestOptions options, Callback<GroupsResult> done) = 0;
  virtual void QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                           Callback<DistanceMatrixResult> done) = 0;

  // RunWrite calls this when a client's write by filter begins, and then uses the returned callback
  // in place of `done`. A wrapper of the gateway otherwise sees only the write's separate pages.
  virtual Callback<MergedWriteResult> OnWriteByFilter(const std::string& /*collection*/,
                                                      const WriteOp& /*op*/,
                                                      Callback<MergedWriteResult> done) {
    return done;
  }
};

}  // namespace vectron::gateway
