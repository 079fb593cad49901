#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/callback.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "gateway/data_gateway.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/limits.h"
#include "model/payload/index.h"

namespace vectron::gateway {

class Embedder;

struct CollectionInfoWithStats {
  cluster::CollectionInfo info;
  // Totals over the shards, excluding failed ones.
  ShardStats stats;
  // Shards whose data is corrupt.
  std::vector<std::pair<ShardId, Status>> failed_shards;
  // The metadata snapshot that `info` came from. Later reads of the same client request reuse it.
  std::shared_ptr<CatalogSnapshot> catalog = nullptr;
  SessionToken token = {};
};

// The content hash of each replica of a shard at one index of its log.
struct VerifyReport {
  LogIndex index;
  struct Replica {
    cluster::ShardReplica info;
    // On error, the reason why the replica could not be compared. CORRUPTION means that its data
    // differs from what was written.
    StatusOr<cluster::ContentHash> content;
  };
  std::vector<Replica> replicas;
};

// The outcome of compacting each replica of a shard up to one index of its log.
struct CompactReport {
  LogIndex index;
  struct Replica {
    cluster::ShardReplica info;
    StatusOr<cluster::CompactResult> result;  // On error, deleted data may remain on disk.
  };
  std::vector<Replica> replicas;
};

// A page of the change feed, and the collection that it is of.
struct ChangesResult {
  internal::FeedPage page;
  CollectionConfig config;
  ResultMemory memory = nullptr;
};

// The client-facing API, shared by the gRPC and REST front ends: the data calls, and the
// administration of collections and of the cluster. Thread-safe.
class Gateway : public DataGateway {
 public:
  virtual void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                                Callback<cluster::CollectionInfo> done) = 0;
  virtual void DropCollection(std::string name, Deadline deadline, Callback<bool> done) = 0;
  // Linearizable. Fails with UNAVAILABLE while the placement driver is down.
  virtual void ListCollections(Deadline deadline,
                               Callback<std::vector<cluster::CollectionInfo>> done) = 0;
  // Returns the collection's metadata and statistics. Confirms that the metadata is current by
  // asking the placement driver or, if that is down, the collection's shards.
  virtual void GetCollection(std::string name, Deadline deadline,
                             Callback<CollectionInfoWithStats> done) = 0;

  // Reads the change feed (model/change_feed.h), for at most one tenant. Always linearizable.
  // Errors: CURSOR_EXPIRED, COLLECTION_NOT_FOUND, UNSUPPORTED, and CONDITION_FAILED if the settings
  // are no longer those of `read.map_version`.
  virtual void ReadChanges(std::string collection, internal::FeedRead read, RequestOptions options,
                           Callback<ChangesResult> done) = 0;

  // Returns the status from the placement driver. If that is unavailable, returns this node's local
  // view with placement_error set.
  virtual void ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) = 0;
  // Submits an admin command or a payload index change, and returns the version of the first
  // cluster map that includes it. Errors: INVALID_ARGUMENT if the change is impossible or would
  // lose data or a quorum, UNAVAILABLE if it may succeed later, LIMIT_EXCEEDED,
  // COLLECTION_NOT_FOUND.
  virtual void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                             Callback<uint64_t> done) = 0;

  // Returns the named API keys, including expired ones, sorted by name. Linearizable. Keys are
  // created with IssueApiKey (gateway/cluster_change.h) and revoked with ChangeCluster.
  virtual void ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) = 0;
  // Returns the cached cluster map, for looking up API keys. Never blocks or returns null. Returns
  // UNAVAILABLE if the map may be more than GatewayOptions::key_staleness_max out of date, because
  // it could still contain a revoked key.
  virtual StatusOr<cluster::ClusterMapPtr> ClusterMapForAuth() const = 0;

  // Makes every replica of the shard read and hash all of its data. This may take minutes, and the
  // default timeout is one hour. Errors: COLLECTION_NOT_FOUND, or INVALID_ARGUMENT if the
  // collection has no such shard.
  virtual void VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                           Callback<VerifyReport> done) = 0;
  // Makes every replica of the shard remove deleted data from its files. The report also lists
  // former replicas of the shard whose files have not been deleted yet. The timeout and errors are
  // the same as for VerifyShard.
  virtual void CompactShard(std::string collection, ShardId shard, RequestOptions options,
                            Callback<CompactReport> done) = 0;

  // Makes the writes that no client can cancel (see DetachFromClient) fail from `deadline` on, and
  // stops the backfill. A node calls this when it shuts down, so wrappers of the gateway do not
  // forward it.
  virtual void CancelWritesAt(Deadline /*deadline*/) {}

  // Returns this node's id.
  virtual NodeId node() const = 0;
};

struct GatewayOptions {
  // Not owned. Must outlive the gateway.
  cluster::PlacementApi* placement = nullptr;
  Runtime* runtime = nullptr;
  MetricsRegistry* metrics = nullptr;
  Embedder* embedder = nullptr;  // Null if there are no embedding models.
  Embedder* reranker = nullptr;  // Null if there are no reranking models.
  NodeId node;                   // This node's id.
  // Returns the worker on a node, or null if the node is unknown. Must be thread-safe, and the
  // worker must outlive the gateway.
  std::function<cluster::WorkerApi*(NodeId)> find_worker;
  // Returns this node's local view of the cluster, used when the placement driver does not respond.
  // Its placement_error is set if the placement driver is already known to be down. May be null.
  std::function<cluster::ClusterStatus()> local_status = nullptr;
  // Called repeatedly while the placement driver is down. Returns the newest cluster map that other
  // nodes have sent, or null if there is none. Also asks them for a newer map, without waiting for
  // the response. May be unset.
  std::function<cluster::ClusterMapPtr()> poll_peers_for_map = nullptr;
  Limits limits;
  std::shared_ptr<RequestMemoryPool> request_memory = nullptr;  // Null means no shared limit.
  // If set, ClusterStatus reports this id instead of the one in the cluster metadata. The two
  // differ in a cluster that was started from a copy of another cluster's data directories, because
  // the copied metadata still contains the original cluster's id.
  std::string cluster_id = {};
  uint64_t change_log_bytes = 64 << 20;  // See ChangeRetention in vectron/internal/shard.proto.
  // Default timeouts for requests without a deadline.
  std::chrono::milliseconds write_timeout{30'000};
  std::chrono::milliseconds read_timeout{10'000};
  std::chrono::milliseconds verify_timeout{3'600'000};
  // How long ClusterMapForAuth trusts the cached map after the placement driver last confirmed it.
  // 0 means forever.
  std::chrono::milliseconds key_staleness_max{0};
};

// Creates a gateway, which starts watching the cluster map. Destroy it only after all requests have
// completed.
std::unique_ptr<Gateway> MakeGateway(GatewayOptions options);

}  // namespace vectron::gateway
