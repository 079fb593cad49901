#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/timer_queue.h"
#include "consensus/host.h"
#include "rpc/placement_api.h"
#include "worker/membership_keeper.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// The worker's side of the conversation with placement: registers, follows the cluster
// map, sends heartbeats: regularly, and at once when a shard begins or ends to serve, its
// leader or its members change, or a replica is gone. Everything runs on the timers' thread,
// and is tried again until Stop. Thread-safe.
class ClusterLink : public std::enable_shared_from_this<ClusterLink> {
 public:
  struct Options {
    // Who this process is; the cluster's id may be empty, see WorkerOptions.
    rpc::RegisterRequest self;
    std::chrono::milliseconds heartbeat{1000};
    std::chrono::milliseconds poll{20};
  };
  struct Environment {
    const Clock* clock = nullptr;
    consensus::Host* host = nullptr;
    rpc::PlacementApi* placement = nullptr;
    TimerQueue* timers = nullptr;
    ShardTable* table = nullptr;
    std::shared_ptr<ShardLifecycle> lifecycle;
    std::shared_ptr<MembershipKeeper> keeper;
    // See WorkerEnvironment.
    std::function<void(const rpc::ClusterMapPtr&)> on_map;
    std::function<std::vector<rpc::Tombstone>()> destroyed;
    std::function<rpc::StoreGeneration()> generation;
    std::function<void(const rpc::StoreGeneration&)> on_generation;
    std::function<bool()> is_full;
  };

  ClusterLink(Options options, const Environment& environment);

  void Start();
  void Stop() { stopped_ = true; }

  // OK once registered; else why not. INVALID_ARGUMENT, also later: placement refuses this process
  // for good.
  Status Registered() const;
  // Of the shards that serve, as heartbeats have them.
  std::vector<rpc::ReplicaReport> Replicas() const;

 private:
  // What a heartbeat tells that must not wait for the next one.
  struct Seen {
    bool is_leader = false;
    Term term;
    uint64_t conf_version = 0;
    bool is_stalled = false;
    uint64_t fence_version = 0;
    bool operator==(const Seen&) const = default;
  };
  static Seen SeenOf(const HostedShard& hosted, const consensus::GroupStatus& status);
  static rpc::ReplicaReport ReportOf(const HostedShard& hosted, const Seen& seen);

  void Later(Duration delay, void (ClusterLink::*step)());
  // Passes an answer of placement's to take(link, answer) on the timers' thread, unless this is
  // over by then.
  template <typename Take>
  auto OnTimers(Take take);
  void Register();
  void OnRegistered(const StatusOr<rpc::RegisterResponse>& response,
                    const rpc::StoreGeneration& told);
  rpc::StoreGeneration Generation() const;
  void FetchMap();
  void WatchMap();
  // The watch told of nothing that placement's leader has known for a while.
  void CatchUp();
  // False if it is not this cluster's, or older than what is known.
  bool TakeMap(const StatusOr<rpc::ClusterMapPtr>& map);
  void Poll();
  // Tends the replicas and sends a heartbeat if one is due. Returns the time until the next poll.
  Duration Inspect();
  // Inspects without waiting for the next poll. Calls are coalesced.
  void InspectSoon();
  // Proposes the map's fence to a shard that is led here, unless its log has it.
  void CommitFence(const HostedShard& hosted);
  // Tombstones of which nothing is left here.
  std::vector<rpc::Tombstone> Destroyed() const;
  void SendHeartbeat(std::map<ShardId, Seen> seen);
  void OnHeartbeat(const StatusOr<rpc::HeartbeatResponse>& response);

  const Options options_;
  const Environment environment_;
  std::atomic<bool> stopped_{false};

  // On the timers' thread only.
  std::string cluster_id_;
  bool is_registering_ = false;
  bool is_inspection_queued_ = false;
  bool has_unsent_news_ = false;   // found while a heartbeat was in flight
  std::set<ShardId> fencing_;      // with a fence proposal in flight
  uint64_t known_generation_ = 0;  // to placement
  std::map<ShardId, Seen> reported_;
  uint64_t reported_map_version_ = 0;
  std::vector<rpc::Tombstone> reported_destroyed_;
  TimePoint next_heartbeat_;
  TimePoint heartbeat_sent_;
  uint64_t newest_map_version_ = 0;  // as the answer to the last heartbeat had it
  // Until then the map counts as the newest. An old one says who the members were.
  TimePoint map_is_fresh_until_;
  std::chrono::milliseconds retry_delay_{0};

  std::atomic<bool> heartbeat_under_way_{false};
  mutable Mutex mutex_;
  Status registered_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
