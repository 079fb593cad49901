#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/memory_governor.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "model/limits.h"
#include "shard/shard_options.h"

namespace vectron::worker {

struct WorkerOptions {
  // The node's identity, from its data directory. `node` must be nonzero and equal to the node id
  // of the consensus::Host. The worker accepts only cluster maps that carry `cluster_id`. If
  // `cluster_id` is empty, the worker adopts the id of the first cluster that it registers with.
  NodeId node;
  StoreId store;
  std::string cluster_id;
  // The next four fields are reported at every startup to the placement driver, the service that
  // assigns shard replicas to nodes and publishes the assignment as the cluster map.
  cluster::NodeAddresses addresses;
  cluster::Roles roles;
  cluster::Labels labels;
  VersionRange versions = kSupportedVersions;
  // What Worker::Time returned in the node's last run, advanced to the present.
  cluster::TimeRecord saved_time;

  // Holds one subdirectory per replica. Created if missing. The temporary files of backups and
  // restores go to a sibling directory with the suffix "-transfers".
  std::string dir;
  // Receives the directories of damaged replicas after they are replaced. If empty, they are
  // deleted.
  std::string quarantine_dir;

  Limits limits;

  // Maximum number of concurrent searches. 0 means the number of cores.
  int search_concurrency = 0;
  // Maximum number of queued searches per collection. Further ones are rejected with OVERLOADED.
  size_t search_queue_max = 1024;
  // Threads for graph construction, at background priority. 0 means the number of cores.
  int index_thread_count = 0;
  // Threads that open, close and delete shards.
  int lifecycle_thread_count = 2;

  // Maximum time a search should spend scanning a shard's unindexed vectors. Writes are delayed
  // once the estimated scan time reaches half of this limit, and rejected with OVERLOADED above the
  // limit.
  std::chrono::microseconds unindexed_scan_max = shard::kDefaultUnindexedScanMax;
  std::chrono::milliseconds write_delay_max{250};
  size_t delayed_write_count_max = 1024;
  size_t delayed_write_bytes_max = 256 << 20;

  // Free space that writes must leave on the file system (base/disk_space.h).
  uint64_t disk_reserve_bytes = 512ull << 20;

  // Maximum time between deleting data and scheduling a compaction of its replica.
  Duration compaction_delay_max = Duration::max();
  bool is_erasure_automatic = false;  // Whether automatic compactions cover the change logs.

  // The share of one core that RecallMonitor may use, from 0 (off) to 100.
  int recall_cpu_percent = 1;

  // Background verification of the shards' files. See Scrubber.
  uint64_t scrub_bytes_per_second_max = 32 << 20;
  std::chrono::milliseconds scrub_first_delay{10'000};
  std::chrono::milliseconds scrub_interval = std::chrono::hours(24);

  size_t block_cache_bytes = 128 << 20;   // Shared by all shards.
  size_t page_cache_bytes = 512 << 20;    // For the postings and ids of all shards.
  size_t write_buffer_bytes = 128 << 20;  // Shared by all shards.
  int store_open_files_max = 4096;        // Total for all shards.

  std::chrono::milliseconds heartbeat_interval{1000};
  // Interval for polling the leadership and state of the replicas.
  std::chrono::milliseconds poll_interval{20};
};

// Dependencies of a worker. They are not owned and must outlive it.
struct WorkerEnvironment {
  Runtime* runtime = nullptr;
  consensus::Host* host = nullptr;
  // The local placement driver or a stub for a remote one.
  cluster::PlacementApi* placement = nullptr;
  MetricsRegistry* metrics = nullptr;
  std::shared_ptr<RequestMemoryPool> request_memory = nullptr;  // Null means no shared limit.
  // Hooks for the other components of the process, which share the worker's cluster map. They may
  // be null and must not block. `on_cluster_map_change` is called after the worker has applied each
  // new map.
  std::function<void(const cluster::ClusterMapPtr&)> on_cluster_map_change;
  // Returns the replicas of the placement driver's own Raft group that this process has destroyed.
  // The worker does not manage those replicas. It only reports their destruction in its heartbeats.
  std::function<std::vector<cluster::Tombstone>()> destroyed_placement_replicas;
  // Returns a report on this node's replica of that group if the replica has failed.
  std::function<std::optional<cluster::ReplicaReport>()> failed_placement_replica;
  // `generation` returns the data directory's generation, a version number used to detect that the
  // directory was restored from an older copy. The worker reports each new generation to the
  // placement driver, and calls `on_generation_acknowledged` once the driver has recorded it. Both
  // functions may be null and must not block.
  std::function<cluster::StoreGeneration()> generation;
  std::function<void(const cluster::StoreGeneration&)> on_generation_acknowledged;
  MemoryGovernor* memory = nullptr;  // Null means unlimited.
  // Returns the worker of another node, or null. Null if there are no other nodes.
  std::function<cluster::WorkerApi*(NodeId)> find_peer = nullptr;
  // Returns the revision of the Worker::Time that is on disk. May be null, and must not block.
  std::function<uint64_t()> saved_time_revision = nullptr;
  // Called with the current map before a replica is opened or destroyed, so that the map on disk
  // says which files have the points. May be null, and may block.
  std::function<void(const cluster::ClusterMapPtr&)> save_map = nullptr;
  cluster::TargetAccess* backup_targets = nullptr;  // May be null.
};

// Hosts shards. Runs the replicas that the cluster map assigns to this node, serves their reads and
// writes, and indexes their vectors in the background. It also registers the node and sends its
// heartbeats, so a node without the worker role has a Worker too, with no shards. Thread-safe.
//
// A node starts the consensus::Host, then the placement driver, then the Worker, and stops them in
// reverse order.
class Worker : public cluster::WorkerApi {
 public:
  // Checks the data directory and starts the threads that register with the placement driver,
  // watch the cluster map and open the shards. Requests for a shard fail until it is open. Returns
  // INVALID_ARGUMENT if the directory has unexpected contents. A corrupt shard does not prevent
  // startup; see StartupComplete.
  static StatusOr<std::unique_ptr<Worker>> Start(const WorkerOptions& options,
                                                 const WorkerEnvironment& environment);

  // Returns OK if the node is a cluster member, otherwise an error that says why it is not.
  // INVALID_ARGUMENT means that the node's registration was rejected. This error is permanent, and
  // can occur even after earlier calls have returned OK.
  virtual Status MembershipStatus() const = 0;

  // Serves the existing replicas using a cached cluster map until a newer one arrives. For use when
  // the placement driver is unreachable. Does not create or destroy any replica. `map` must be from
  // this cluster.
  virtual void ServeFromCachedMap(const cluster::ClusterMapPtr& map) = 0;

  // Returns the serving replicas, as reported to the placement driver.
  virtual std::vector<cluster::ReplicaReport> Replicas() const = 0;
  // Returns what this node knows about the time by which points expire, for the caller to save.
  virtual cluster::TimeRecord Time() const = 0;

  // Returns OK if all replicas that the latest known map assigns to this node are serving.
  // Otherwise the error describes what is missing.
  virtual Status Ready() const = 0;
  // Returns MEMORY_FULL if this node has a replica of `shard` whose indexes do not fit.
  virtual Status CheckIndexesFit(ShardId shard) const = 0;
  // The condition that startup waits for. Like Ready, but ignores conditions that this node cannot
  // resolve alone:
  // - replicas waiting for disk space, which other shards may have to free
  // - shards that have no leader, if they also have replicas on other nodes
  // - replicas that are corrupt or repeatedly fail to open
  //
  // Returns the error of MembershipStatus, or UNAVAILABLE.
  virtual Status StartupComplete() const = 0;

  // Rejects new requests with SHUTTING_DOWN, waits until `deadline` for requests in flight, makes
  // the shards durable so that the next startup is fast, and closes them. Idempotent. The
  // destructor does the same without waiting or flushing.
  virtual void Stop(Deadline deadline) = 0;
};

}  // namespace vectron::worker
