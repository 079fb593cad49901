#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

// An in-memory cluster for tests: a placement driver (the metadata service) and workers that host
// shards. The shards reject requests with stale routing, deduplicate writes by session and sequence
// number, search by brute force, and support fault injection. Callbacks run synchronously.
// Thread-safe.
class FakeCluster final : public cluster::PlacementApi {
 public:
  explicit FakeCluster(int node_count);
  ~FakeCluster() override;

  // Creates a gateway connected to this cluster.
  std::unique_ptr<Gateway> NewGateway(Runtime& runtime);
  GatewayOptions OptionsFor(Runtime& runtime);

  // An error to return for upcoming requests to a shard.
  struct Fault {
    Status status;
    bool after_applying = false;            // Apply the write first, simulating a lost response.
    std::function<void()> before_response;  // Runs before a write's response is delivered.
  };
  void Inject(ShardId shard, Fault fault, int times = 1);
  // Runs `callback` once, after the shard executes its next read and before it responds.
  void AfterRead(ShardId shard, std::function<void()> callback);
  // Runs `callback` once, after the shard's next read obtains its read index and before it
  // executes.
  void BeforeRead(ShardId shard, std::function<void(NodeId)> callback);
  // Stops the shard's replicas on all nodes except `node` from applying writes. A frozen replica
  // catches up when a read requires newer data.
  void FreezeOtherReplicas(ShardId shard, NodeId node);
  // How all replicas on a node differ from healthy ones.
  struct NodeState {
    uint64_t unindexed_count = 0;  // A search uses 4 units of work for each.
    Status read_error = OkStatus();
    bool can_catch_up = true;  // If false, a read with a minimum index times out.
  };
  void SetNodeState(NodeId node, NodeState state);
  // Makes the shard's replicas forget their pinned views, as a restart does.
  void DropViews(ShardId shard);
  // Makes `leader` the shard's leader. Writes to other nodes fail with NOT_LEADER and a leader
  // hint.
  void SetLeader(ShardId shard, NodeId leader);
  // Withholds cluster map changes from watchers until ReleaseWatchers is called.
  void HoldWatchers();
  void ReleaseWatchers();
  // Makes GetMap fail with `error`. Pass OK to restore it.
  void FailGetMap(Status error);
  // Makes GetMap and WatchMap fail from now on. Gateways still get maps from their peers.
  void StopPlacementDriver();
  // Queues writes without processing them until ReleaseWrites is called.
  void HoldWrites();
  void ReleaseWrites();
  size_t held_write_count();
  // Makes the shard reject requests that were routed with the current or an older cluster map. This
  // is the first step of a metadata change, and EditMap is the second.
  void FenceShard(ShardId shard);
  // Publishes a copy of the cluster map that `edit` has modified.
  void EditMap(const std::function<void(cluster::ClusterMap&)>& edit);
  // Splits a shard at the middle of its hash range. Both halves inherit its session table.
  void Split(const std::string& collection, ShardId shard);

  cluster::CollectionInfo Info(const std::string& collection);
  // These return every write or read request received, including retries, in order of arrival.
  std::vector<cluster::WriteRequest> Writes();
  std::vector<std::pair<NodeId, cluster::ReadOptions>> Reads();
  std::vector<PointId> IdsOnShard(ShardId shard);
  // Returns the admin commands that ChangeCluster has received, except payload index changes. The
  // returned commands were only recorded, not executed.
  std::vector<cluster::ClusterChange> Changes();
  int get_map_count();
  int search_count();
  int scroll_count();

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void GetMap(Deadline deadline, Callback<cluster::ClusterMapPtr> done) override;
  void WatchMap(uint64_t known_version, Deadline deadline,
                Callback<cluster::ClusterMapPtr> done) override;
  void ChangeCluster(cluster::ClusterChange, Deadline, Callback<uint64_t> done) override;
  void Register(cluster::RegisterRequest, Deadline,
                Callback<cluster::RegisterResponse> done) override;
  void Heartbeat(cluster::HeartbeatRequest, Callback<cluster::HeartbeatResponse> done) override;
  void GetStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override;

  MetricsRegistry metrics;

 private:
  class Worker;
  // The data visible on a replica.
  struct State {
    std::map<PointId, std::pair<Point, uint64_t>> points;  // Each with its version.
    uint64_t index = 0;                                    // The last applied log index.
  };
  struct Shard {
    cluster::ShardInfo info;
    CollectionConfig config;
    State state;
    std::map<NodeId, State> frozen;  // The state of each frozen replica.
    std::map<std::pair<NodeId, LogIndex>, State> pinned;
    // The result of each applied write, keyed by session id and sequence number.
    std::map<std::pair<uint64_t, uint64_t>, StatusOr<WriteResult>> session_table;
    std::deque<Fault> faults;
    std::function<void(NodeId)> before_read;
    std::function<void()> after_read;
    NodeId leader;
  };

  // Returns the shard, or null with the error in `status` if the request must be rejected.
  Shard* FindShard(NodeId node, const cluster::ShardRoute& route, bool is_write, Status* status)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the state of the replica on `node`, after catching it up if the read requires that.
  const State& ReplicaStateFor(NodeId node, const cluster::ReadOptions& read, Shard* shard)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  StatusOr<WriteResult> Apply(const cluster::WriteRequest& request, Shard* shard)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Publish(cluster::ClusterMap map);

  mutable Mutex mutex_;
  cluster::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);
  std::map<ShardId, Shard> shards_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, NodeState> node_states_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Worker>> workers_;
  std::vector<Callback<cluster::ClusterMapPtr>> watchers_ ABSL_GUARDED_BY(mutex_);
  Status map_error_ ABSL_GUARDED_BY(mutex_);
  bool is_placement_driver_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  bool watchers_held_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::function<void()>> held_writes_ ABSL_GUARDED_BY(mutex_);
  bool writes_held_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t next_id_ ABSL_GUARDED_BY(mutex_) = kFirstShardId.value();
  std::vector<cluster::WriteRequest> writes_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::pair<NodeId, cluster::ReadOptions>> reads_ ABSL_GUARDED_BY(mutex_);
  std::vector<cluster::ClusterChange> changes_ ABSL_GUARDED_BY(mutex_);
  int get_map_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::atomic<int> search_count_ = 0;
  std::atomic<int> scroll_count_ = 0;
};

// Runs an asynchronous call and blocks until its result is available:
//
//   Await<T>([&](auto done) { gateway.Get(..., done); });
template <typename T, typename Call>
StatusOr<T> Await(Call call) {
  struct State {
    Mutex mutex;
    CondVar completed;
    std::optional<StatusOr<T>> outcome ABSL_GUARDED_BY(mutex);
  };
  auto state = std::make_shared<State>();
  call(Callback<T>([state](StatusOr<T> outcome) {
    MutexLock lock(state->mutex);
    state->outcome = std::move(outcome);
    state->completed.NotifyAll();
  }));
  MutexLock lock(state->mutex);
  while (!state->outcome.has_value()) state->completed.Wait(state->mutex);
  return *std::move(state->outcome);
}

}  // namespace vectron::gateway
