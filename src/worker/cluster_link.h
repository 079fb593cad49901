#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "worker/membership_reconciler.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// The worker's connection to the placement driver. Registers the node, watches the cluster map and
// sends heartbeats. Heartbeats are sent periodically, and immediately when a shard starts or stops
// serving, its leader or members change, or a replica is destroyed. All work runs on the timer
// thread and is retried until Stop. Thread-safe.
class ClusterLink : public std::enable_shared_from_this<ClusterLink> {
 public:
  struct Options {
    // This node's identity. The cluster id may be empty; see WorkerOptions.
    cluster::RegisterRequest self;
    std::chrono::milliseconds heartbeat{1000};  // Interval between periodic heartbeats.
    std::chrono::milliseconds poll{20};         // Interval between replica checks, unless idle.
  };
  struct Environment {
    const Clock* clock = nullptr;
    consensus::Host* host = nullptr;
    cluster::PlacementApi* placement = nullptr;
    TimerQueue* timers = nullptr;
    ShardTable* table = nullptr;
    std::shared_ptr<ShardLifecycle> lifecycle;
    std::shared_ptr<MembershipReconciler> reconciler;
    // See WorkerEnvironment.
    std::function<void(const cluster::ClusterMapPtr&)> on_map;
    std::function<std::vector<cluster::Tombstone>()> destroyed_replicas;
    std::function<cluster::StoreGeneration()> generation;
    std::function<void(const cluster::StoreGeneration&)> on_generation;
    std::function<bool()> is_full;  // Whether the disk or memory is too full to accept more data.
  };

  ClusterLink(Options options, const Environment& environment);

  void Start();
  void Stop() { stopped_ = true; }

  // Returns OK once registered, otherwise the last error. INVALID_ARGUMENT, which may also occur
  // after registration, means that the placement driver has permanently rejected this node.
  Status RegistrationStatus() const;
  // Returns the heartbeat reports of the serving replicas.
  std::vector<cluster::ReplicaReport> Replicas() const;

 private:
  // The replica state whose changes trigger an immediate heartbeat.
  struct ReplicaSummary {
    bool is_leader = false;
    Term term;
    uint64_t conf_version = 0;
    bool is_stalled = false;
    uint64_t fence_version = 0;
    bool operator==(const ReplicaSummary&) const = default;
  };
  static ReplicaSummary SummaryOf(const HostedShard& hosted, const consensus::GroupStatus& status);
  static cluster::ReplicaReport ReportOf(const HostedShard& hosted, const ReplicaSummary& summary);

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
  // Fetches the map directly when the watch has missed a version that the placement leader
  // reported.
  void FetchMissedMap();
  // Applies the map. Returns false on an error, or if the map is from another cluster or is not
  // new.
  bool ApplyMap(const StatusOr<cluster::ClusterMapPtr>& map);
  void Poll();
  // Reconciles the replicas and sends a heartbeat if one is due. Returns the time until the next
  // poll.
  Duration CheckReplicas();
  // Schedules CheckReplicas without waiting for the next poll. Calls are coalesced.
  void ScheduleReplicaCheck();
  // Proposes the fence in the cluster map (the minimum metadata version that requests must carry)
  // to a shard that this node leads, unless the shard has already applied that fence.
  void CommitFence(const HostedShard& hosted);
  // Returns the tombstones whose replicas have been completely removed from this node.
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
