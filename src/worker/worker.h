#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/budget.h"
#include "common/clock.h"
#include "common/error.h"
#include "common/ids.h"
#include "common/limits.h"
#include "common/metrics.h"
#include "consensus/host.h"
#include "rpc/placement_api.h"
#include "rpc/worker_api.h"

namespace vectron::worker {

struct WorkerOptions {
  // Who this process is, as its data directory remembers: the host's node, never 0. Only maps of
  // this cluster are followed; without an id, those of the one that first takes the node.
  NodeId node;
  StoreId store;
  std::string cluster_id;
  // What placement is told of it, at each start.
  rpc::NodeAddresses addresses;
  rpc::Roles roles;
  rpc::Labels labels;

  std::string dir;  // a folder for each replica of a shard below it; created if missing

  Limits limits;

  // Searches that run at once; 0: as many as there are cores.
  int search_concurrency = 0;
  // Searches of one collection that wait for their turn; beyond it they are refused (OVERLOADED).
  size_t search_queue_max = 1024;
  // Link vectors into graphs, at background priority; 0: as many as there are cores.
  int index_thread_count = 0;
  // Open, close and delete shards.
  int lifecycle_thread_count = 2;

  // What scanning a shard's unlinked vectors may cost one search. Writes are slowed
  // from half of it on and refused (OVERLOADED) beyond it.
  std::chrono::microseconds tail_scan_max{5000};
  std::chrono::milliseconds write_delay_max{250};
  size_t delayed_write_count_max = 1024;
  size_t delayed_write_bytes_max = 256 << 20;

  // Room that writes must leave on the file system (common/disk_room.h).
  uint64_t disk_reserve_bytes = 512ull << 20;

  // How the shards' files are read through to find damage.
  uint64_t scrub_bytes_per_second_max = 32 << 20;
  std::chrono::milliseconds scrub_first_delay{10'000};
  std::chrono::milliseconds scrub_interval = std::chrono::hours(24);

  size_t block_cache_bytes = 128 << 20;   // shared by all shards
  size_t write_buffer_bytes = 128 << 20;  // shared by all shards
  int store_open_files_max = 4096;        // of all shards' stores together

  std::chrono::milliseconds heartbeat{1000};
  // How often leadership and state of the replicas are looked at.
  std::chrono::milliseconds poll{20};
};

// None of it is owned; all of it outlives the worker.
struct WorkerEnvironment {
  const Clock* clock = nullptr;
  consensus::Host* host = nullptr;
  // Of this process, or a stub of another one's.
  rpc::PlacementApi* placement = nullptr;
  MetricsRegistry* metrics = nullptr;
  std::shared_ptr<RequestMemoryPool> request_memory = nullptr;  // null: no shared limit
  // For the process, which follows the same map. Either may be null; neither may block.
  // Called with each new map, after the worker took it.
  std::function<void(const rpc::ClusterMapPtr&)> on_map;
  // Tombstones of the map that the process saw to itself: those of its placement's replicas.
  std::function<std::vector<rpc::Tombstone>()> destroyed;
  // At which generation the data directory is, which placement is told whenever it has grown; and
  // that placement knows it. Either may be null; neither may block.
  std::function<rpc::StoreGeneration()> generation;
  std::function<void(const rpc::StoreGeneration&)> on_generation;
  MemoryLimit* memory = nullptr;  // null: no limit
};

// Hosts shards (DESIGN, "Roles and processes"): runs the replicas that the cluster
// map assigns to this node, serves their reads and writes, links their vectors in
// the background. It also speaks for the process: registers it, and sends its heartbeats; so a
// process that is no worker has one too, to which no shards are assigned. Thread-safe.
//
// Order of a process: Host, Placement, Worker; stopped in the opposite order.
class Worker : public rpc::WorkerApi {
 public:
  // Checks the data directory and starts the threads that register at placement,
  // follow the map and open the shards; requests find their shards
  // (SHARD_NOT_FOUND until then) as they open. INVALID_ARGUMENT if the directory
  // holds something else. A damaged shard is no reason not to start: see Settled.
  static StatusOr<std::unique_ptr<Worker>> Start(const WorkerOptions& options,
                                                 const WorkerEnvironment& environment);

  // Why the process has no part in the cluster. INVALID_ARGUMENT, which may come at any time: it
  // never will have.
  virtual Status Membership() const = 0;

  // Serves what is here already by the map that the process had last, until there is a newer one:
  // for when placement does not answer. Nothing is made or destroyed by it. `map` is of this
  // cluster.
  virtual void Resume(const rpc::ClusterMapPtr& map) = 0;

  // Those that serve, as placement is told of them.
  virtual std::vector<rpc::ReplicaReport> Replicas() const = 0;

  // Every replica that the newest known map assigns to this node serves; not OK says what is
  // missing.
  virtual Status Ready() const = 0;
  // The same, but for what this process cannot bring about by itself: replicas that wait for room
  // on the disk, which others may be what makes; the leaders of shards that other nodes have too;
  // and, where there are other nodes, damaged replicas, which placement replaces. In a cluster of
  // one, CORRUPTION and INCOMPATIBLE_FORMAT say that a shard will never serve.
  virtual Status Settled() const = 0;

  // Refuses new requests (SHUTTING_DOWN), waits for those under way until `deadline`,
  // makes the shards durable (so that the next start is fast), closes them.
  // Idempotent; the destructor does the same without waiting and making durable.
  virtual void Stop(Deadline deadline) = 0;
};

}  // namespace vectron::worker
