#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::placement {

// The placement leader's record of heartbeats: which nodes are alive and which replicas are
// leaders. Not replicated. A new leader starts empty and presumes that nodes are alive until
// `alive_timeout` has passed. Not thread-safe; the caller passes in the time.
class Liveness {
 public:
  explicit Liveness(std::chrono::nanoseconds alive_timeout) : alive_timeout_(alive_timeout) {}

  // Discards all state. Call when this node becomes the leader.
  void Reset(TimePoint now);

  // Call after this process was suspended for `duration`, so that other nodes do not time out
  // because of the pause.
  void OnPause(Duration duration);

  // Records a registration, which shows that the node is alive but carries no replica reports.
  void OnRegister(NodeId node, TimePoint now);
  // Records a heartbeat. Returns whether anything other than statistics changed.
  bool OnHeartbeat(const cluster::HeartbeatRequest& request, TimePoint now);

  bool IsAlive(NodeId node, TimePoint now) const {
    return TimeSinceContact(node, now) <= alive_timeout_;
  }
  // The time since the node's last heartbeat or, if there was none, since this node became the
  // leader.
  Duration TimeSinceContact(NodeId node, TimePoint now) const;
  // When the node last registered or sent a heartbeat to this leader; nullopt if never.
  std::optional<TimePoint> LastContact(NodeId node) const;
  // Whether the node has been continuously alive for longer than `alive_timeout`. If this node
  // replaces a failed one, that failure has been detected by then, so the scheduler does not
  // mistake the replacement for additional capacity.
  bool IsStable(NodeId node, TimePoint now) const;
  // Whether the node last reported a full or stalled disk, or that it is out of memory.
  bool HasResourceAlarm(NodeId node) const;
  // The node's latest replica reports; empty if there are none.
  const std::vector<cluster::ReplicaReport>& Replicas(NodeId node) const;
  // The latest report for one replica, or null.
  const cluster::ReplicaReport* ReportOf(ShardId shard, const cluster::ShardReplica& replica) const;
  // Like ReportOf, but from the preceding heartbeat.
  const cluster::ReplicaReport* PreviousReportOf(ShardId shard,
                                                 const cluster::ShardReplica& replica) const;
  // How long the replica has been reported as failed; zero if it has not failed.
  Duration FailureDuration(ShardId shard, const cluster::ShardReplica& replica,
                           TimePoint now) const;
  // The map version in the node's latest heartbeat, or 0.
  uint64_t MapVersion(NodeId node) const;
  // The tombstones whose replicas their nodes have reported as deleted.
  std::vector<cluster::Tombstone> DestroyedReplicas() const;

  // Whether a live node reports its replica as the shard's leader.
  bool HasLeader(const cluster::ShardInfo& shard, TimePoint now) const;

 private:
  struct Entry {
    TimePoint last_contact;
    TimePoint alive_since = last_contact;  // the node has not timed out since then
    uint64_t map_version = 0;
    std::vector<cluster::ReplicaReport> replicas = {};  // sorted by shard
    std::vector<cluster::ReplicaReport> previous_replicas = {};
    std::map<std::pair<ShardId, ReplicaId>, TimePoint> failing = {};  // start of each failure
    std::vector<cluster::Tombstone> destroyed = {};
    bool has_resource_alarm = false;
  };

  const std::chrono::nanoseconds alive_timeout_;
  TimePoint leader_since_;
  std::map<NodeId, Entry> entries_;
};

}  // namespace vectron::placement
