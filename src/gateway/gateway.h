#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/budget.h"
#include "common/callback.h"
#include "common/clock.h"
#include "common/collection.h"
#include "common/data_ops.h"
#include "common/limits.h"
#include "common/metrics.h"
#include "common/payload/index.h"
#include "gateway/query/query_tree.h"
#include "rpc/placement_api.h"
#include "rpc/worker_api.h"

namespace vectron::gateway {

class CatalogSnapshot;

struct RequestOptions {
  // kNoDeadline: the gateway's default.
  Deadline deadline = kNoDeadline;
  // Reads: if not null, set by the caller once it no longer wants the answer (which then
  // is CANCELLED, most likely), and valid until that was given.
  const std::atomic<bool>* cancelled = nullptr;
  Consistency consistency = Consistency::kLinearizable;
  SessionToken session;        // of kSession
  bool allow_partial = false;  // searches: answer without shards that do not
  // Reads: the calling thread has others to see to, so their work is done on another.
  bool caller_is_wanted = false;
  // Writes: the client's own exactly-once session, so that it can go on retrying
  // where the gateway gave up. Session 0: the gateway's.
  WriteSession write_session;
  // Writes by ids: if not null, points that were written since they had these versions, or deleted,
  // are left out.
  std::shared_ptr<const std::map<PointId, uint64_t>> versions;
  std::optional<uint64_t> timeout_s;  // that the client named, if it did
  // Whose request it is. The parts of larger ones are not held to the collection's strict mode, but
  // for the filter of a write.
  enum class Origin : uint8_t { kClient, kFilteredWrite, kQuery };
  Origin origin = Origin::kClient;
  // Set by the gateway. All reads that make up a query share it.
  std::shared_ptr<Budget> budget = nullptr;
  // The metadata that all stages of one client request share. Null: the request takes its own.
  std::shared_ptr<CatalogSnapshot> catalog = nullptr;
};

// How a write ended. If every shard did it, `status` is OK and the lists are
// empty; otherwise every id of the request is in exactly one list.
struct WriteReport {
  Status status;
  std::vector<PointId> done;
  std::vector<PointId> not_done;
  std::vector<PointId> unknown;
  uint64_t changed_count = 0;
  SessionToken token;
};

// Keeps a report charged to its request's budget until the front end has encoded it. May be null.
using ReportMemory = std::shared_ptr<MemoryCharge>;

struct SearchReport {
  std::vector<std::vector<ScoredRecord>> results;  // one a query, best first
  std::vector<ShardId> missing_shards;             // only with allow_partial
  SessionToken token;
  // Of each query that asked for it, what each shard did.
  struct Explanation {
    size_t query = 0;
    ShardId shard;
    SearchExplanation search;
  };
  std::vector<Explanation> explanations = {};
  ReportMemory memory = nullptr;
};

struct Matrix {
  std::vector<PointId> ids;                        // in order
  std::vector<std::vector<ScoredRecord>> nearest;  // to each of them, without itself
  SessionToken token;
  ReportMemory memory = nullptr;
};

struct GroupsReport {
  struct Group {
    TallyValue value;
    std::vector<ScoredRecord> hits;  // best first
  };
  std::vector<Group> groups;  // by their best hits
  SessionToken token;
  std::vector<SearchReport::Explanation> explanations = {};
  ReportMemory memory = nullptr;
};

struct TallyReport {
  TallyResult result;  // of all shards
  SessionToken token;
  ReportMemory memory = nullptr;
};

struct RecordsReport {
  std::vector<Record> records;
  std::optional<PointId> next;  // of scroll
  SessionToken token;
  std::vector<SearchReport::Explanation> explanations = {};
  ReportMemory memory = nullptr;
};

struct CollectionReport {
  rpc::CollectionInfo info;
  // Sums over the shards, without those that failed.
  ShardStats stats;
  // Shards whose data are damaged.
  std::vector<std::pair<ShardId, Status>> failed_shards;
};

// How the replicas of a shard compare at one place of its log.
struct VerifyReport {
  LogIndex index;
  struct Replica {
    rpc::ShardReplica info;
    // An error: why it could not be compared; CORRUPTION if it holds what nobody wrote.
    StatusOr<rpc::ContentHash> content;
  };
  std::vector<Replica> replicas;
};

// The outcome of compacting each replica of a shard up to one index of its log.
struct CompactReport {
  LogIndex index;
  struct Replica {
    rpc::ShardReplica info;
    StatusOr<rpc::CompactResult> result;  // an error: why it may still hold deleted data
  };
  std::vector<Replica> replicas;
};

// What clients of either interface can ask: validates, routes by the cached
// ClusterMap, fans out, retries what is safe to retry (NOT_LEADER, STALE_EPOCH,
// SHARD_NOT_FOUND, lost answers under the same write session), merges. The gRPC
// service and the REST handlers are thin shells around it. Thread-safe.
class Gateway {
 public:
  virtual ~Gateway() = default;

  virtual void CreateCollection(rpc::CollectionSettings settings, Deadline deadline,
                                Callback<rpc::CollectionInfo> done) = 0;
  virtual void DropCollection(std::string name, Deadline deadline, Callback<bool> done) = 0;
  // Linearizable; UNAVAILABLE without placement.
  virtual void ListCollections(Deadline deadline,
                               Callback<std::vector<rpc::CollectionInfo>> done) = 0;
  // The metadata is confirmed by placement, or by the collection's shards while placement is down.
  virtual void GetCollection(std::string name, Deadline deadline,
                             Callback<CollectionReport> done) = 0;
  // The same without the shards' sums. With `options.catalog` it only reads that snapshot, whose
  // owner confirms it.
  virtual void FindCollection(std::string name, RequestOptions options,
                              Callback<rpc::CollectionInfo> done) = 0;

  // The callback's Status is for requests refused whole before anything was sent
  // (e.g. INVALID_ARGUMENT naming the offending point).
  virtual void Write(std::string collection, WriteOp op, RequestOptions options,
                     Callback<WriteReport> done) = 0;

  virtual void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                      RequestOptions options, Callback<SearchReport> done) = 0;
  virtual void Get(std::string collection, std::vector<PointId> ids, Select select,
                   RequestOptions options, Callback<RecordsReport> done) = 0;
  virtual void Scroll(std::string collection, ScrollQuery query, Select select,
                      RequestOptions options, Callback<RecordsReport> done) = 0;
  // `filter`: as in SearchQuery.
  virtual void Count(std::string collection, std::string filter, RequestOptions options,
                     Callback<uint64_t> done) = 0;

  virtual void Tally(std::string collection, TallyQuery query, RequestOptions options,
                     Callback<TallyReport> done) = 0;

  // Queries of any kind: `results` has one list for each.
  virtual void Query(std::string collection, std::vector<QueryTree> queries, Select select,
                     RequestOptions options, Callback<SearchReport> done) = 0;
  virtual void QueryGroups(std::string collection, GroupQuery query, Select select,
                           RequestOptions options, Callback<GroupsReport> done) = 0;
  virtual void QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                           Callback<Matrix> done) = 0;

  // Placement's answer, or, while it has none, what this process knows (placement_trouble).
  virtual void ClusterStatus(Deadline deadline, Callback<rpc::ClusterStatus> done) = 0;
  // Operators' orders, and wishes for indexes over payloads; answered as PlacementApi does: with
  // the version of the first map that shows it. INVALID_ARGUMENT for what cannot be, or would lose
  // data or a majority; LIMIT_EXCEEDED, COLLECTION_NOT_FOUND; UNAVAILABLE for what may work later.
  virtual void ChangeCluster(rpc::ClusterChange change, Deadline deadline,
                             Callback<uint64_t> done) = 0;

  // Has every replica of the shard read all that it holds. May take minutes; without a deadline, an
  // hour. INVALID_ARGUMENT if the collection has no such shard; COLLECTION_NOT_FOUND.
  virtual void VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                           Callback<VerifyReport> done) = 0;
  // Has every replica of the shard remove deleted data from its files. The report includes removed
  // replicas whose files still exist. Timeout and errors as for VerifyShard.
  virtual void CompactShard(std::string collection, ShardId shard, RequestOptions options,
                            Callback<CompactReport> done) = 0;

  // The process that answers; 0 while it does not know yet.
  virtual NodeId node() const = 0;
};

struct GatewayOptions {
  // Not owned; outlive the gateway.
  rpc::PlacementApi* placement = nullptr;
  const Clock* clock = nullptr;
  MetricsRegistry* metrics = nullptr;
  NodeId node;  // this process
  // The worker of a node, or null if it is not known (yet). Thread-safe; what it
  // returns outlives the gateway.
  std::function<rpc::WorkerApi*(NodeId)> find_worker;
  // What this process knows of the cluster by itself, for when placement does not answer:
  // placement_trouble says that it cannot, or is empty. May be null.
  std::function<rpc::ClusterStatus()> known_status = nullptr;
  uint64_t seed = 0;  // of the write session's id: RandomSeed()
  Limits limits;
  std::shared_ptr<RequestMemoryPool> request_memory = nullptr;  // null: no shared limit
  // Of requests that come without a deadline.
  std::chrono::milliseconds write_timeout{30'000};
  std::chrono::milliseconds read_timeout{10'000};
  std::chrono::milliseconds verify_timeout{3'600'000};
};

// Starts to follow the cluster's map. Destroy it after every request was answered.
std::unique_ptr<Gateway> MakeGateway(GatewayOptions options);

}  // namespace vectron::gateway
