#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "worker/admission_control.h"
#include "worker/cluster_time.h"
#include "worker/hash_reporter.h"
#include "worker/membership_reconciler.h"
#include "worker/resharder.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// The worker's connection to the placement driver. Registers the node, watches the cluster map and
// sends heartbeats. (The cluster map lists the nodes, the collections and each shard's replicas.)
// Heartbeats are sent periodically, and immediately when a shard starts or stops serving, its
// leader or members change, or a replica is destroyed. All work runs on the thread of
// Environment::timers (the timer thread) and is retried until Stop. Thread-safe.
class ClusterLink : public std::enable_shared_from_this<ClusterLink> {
 public:
  struct Options {
    // This node's identity. The cluster id may be empty; see WorkerOptions.
    cluster::RegisterRequest self;
    std::chrono::milliseconds heartbeat_interval{1000};
    // Interval between checks of the local replicas. A longer one is used while nothing changes.
    std::chrono::milliseconds poll_interval{20};
  };
  struct Environment {
    const Clock* clock = nullptr;
    consensus::Host* host = nullptr;
    cluster::PlacementApi* placement = nullptr;
    TimerQueue* timers = nullptr;
    ShardTable* table = nullptr;
    std::shared_ptr<ShardLifecycle> lifecycle;
    std::shared_ptr<MembershipReconciler> reconciler;
    Resharder* resharder = nullptr;
    ClusterTime* time = nullptr;
    const HashReporter* hashes = nullptr;
    AdmissionControl* admission = nullptr;
    // The next six callbacks are documented in WorkerEnvironment (worker/worker.h).
    std::function<void(const cluster::ClusterMapPtr&)> on_cluster_map_change;
    std::function<std::vector<cluster::Tombstone>()> destroyed_placement_replicas;
    std::function<std::optional<cluster::ReplicaReport>()> failed_placement_replica;
    std::function<cluster::StoreGeneration()> generation;
    std::function<void(const cluster::StoreGeneration&)> on_generation_acknowledged;
    std::function<uint64_t()> saved_time_revision;
    std::function<bool()> is_full;  // Whether the disk or memory is too full to accept more data.
    std::function<cluster::NodeResources()> resources;
    std::function<uint64_t(ShardId)> unreadable_time_count;
  };

  ClusterLink(Options options, const Environment& environment);

  void Start();
  void Stop() { stopped_ = true; }

  // Returns OK once registered, otherwise the last error. INVALID_ARGUMENT means that the placement
  // driver has permanently rejected this node, which can happen even after it has registered.
  Status RegistrationStatus() const;
  // Returns the heartbeat reports of the serving replicas.
  std::vector<cluster::ReplicaReport> Replicas() const;

 private:
  // The replica state whose changes trigger an immediate heartbeat.
  struct ReplicaSummary {
    bool is_leader = false;
    Term term;
    uint64_t conf_version = 0;
    bool is_stalled = false;     // A Raft log write has been pending for seconds.
    uint64_t fence_version = 0;  // See CommitFence.
    // See ReplicaReport and FeedReport.
    bool is_warm = false;
    bool is_filled = false;
    bool is_sealed = false;
    bool has_caught_up = false;
    bool operator==(const ReplicaSummary&) const = default;
  };
  ReplicaSummary SummaryOf(const HostedShard& hosted, const consensus::GroupStatus& status) const;
  cluster::ReplicaReport ReportOf(const HostedShard& hosted, const ReplicaSummary& summary) const;

  void ScheduleAfter(Duration delay, void (ClusterLink::*step)());
  // Returns a callback that runs handler(link, response) on the timer thread, unless the link has
  // been stopped or destroyed.
  template <typename Handler>
  auto OnTimerThread(Handler handler);
  void Register();
  void OnRegistered(const StatusOr<cluster::RegisterResponse>& response,
                    const cluster::StoreGeneration& sent_generation);
  cluster::StoreGeneration Generation() const;
  void FetchMap();
  void WatchMap();
  // Fetches the map directly. Used when a heartbeat response has reported a map version that the
  // watch has not delivered.
  void FetchMissedMap();
  // Applies the map. Returns false if `map` holds an error, is from another cluster, or is not
  // newer than the current map.
  bool ApplyMap(const StatusOr<cluster::ClusterMapPtr>& map);
  void Poll();
  // Moves each shard's Raft membership toward the one in the cluster map, and sends a heartbeat if
  // one is due. Returns the time until the next poll.
  Duration CheckReplicas();
  // Schedules CheckReplicas without waiting for the next poll. Calls are coalesced.
  void ScheduleReplicaCheck();
  // A shard's fence is the minimum cluster map version that its requests must carry. If the map
  // specifies a higher fence than the shard has applied, proposes a Raft entry that raises the
  // fence. Called only on the shard's leader.
  void CommitFence(const HostedShard& hosted);
  // A tombstone in the cluster map tells a node to delete a replica. Returns the tombstones of the
  // replicas that this node has finished deleting.
  std::vector<cluster::Tombstone> DestroyedReplicas() const;
  void SendHeartbeat(std::map<ShardId, ReplicaSummary> summary);
  void OnHeartbeat(const StatusOr<cluster::HeartbeatResponse>& response);

  const Options options_;
  const Environment environment_;
  std::atomic<bool> stopped_{false};

  // Accessed only on the timer thread.
  std::string cluster_id_;
  bool is_registering_ = false;
  bool is_check_queued_ = false;
  bool has_unreported_changes_ = false;  // A change was found while a heartbeat was in flight.
  std::set<ShardId> fences_in_flight_;   // Shards with a fence proposal in flight.
  // The version of this node's data directory (see cluster::StoreGeneration) that the placement
  // driver last acknowledged.
  uint64_t acked_generation_ = 0;
  std::map<ShardId, ReplicaSummary> reported_replicas_;
  uint64_t reported_map_version_ = 0;
  std::vector<cluster::Tombstone> reported_destroyed_;
  TimePoint next_heartbeat_;
  TimePoint heartbeat_sent_at_;
  uint64_t newest_map_version_ = 0;  // From the last heartbeat response.
  // The map is assumed to be current until this time. A stale map must not drive membership
  // changes.
  TimePoint map_is_fresh_until_;
  std::chrono::milliseconds retry_delay_{0};

  std::atomic<bool> heartbeat_in_flight_{false};
  mutable Mutex mutex_;
  Status registration_status_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
