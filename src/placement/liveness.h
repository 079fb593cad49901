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

// Tracks, from heartbeats, which nodes are alive and which replicas lead their shards. Only the
// placement driver's leader keeps this state, and it is not replicated. A newly elected placement
// driver leader has no heartbeats yet, so it presumes that all nodes are alive until
// `alive_timeout` has passed. Not thread-safe. The caller passes in the current time.
class Liveness {
 public:
  explicit Liveness(std::chrono::nanoseconds alive_timeout) : alive_timeout_(alive_timeout) {}

  // Discards all state. Call when this process becomes the placement driver's leader.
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
  // The time since LastContact(node), or since Reset if there was no contact.
  Duration TimeSinceContact(NodeId node, TimePoint now) const;
  // When the node last registered or sent a heartbeat to this leader; nullopt if never.
  std::optional<TimePoint> LastContact(NodeId node) const;
  // Whether `node` has been continuously alive for longer than `alive_timeout`. A new node may be
  // the replacement for a failed node that has not timed out yet. Waiting until the new node is
  // stable keeps the scheduler from counting both nodes as available capacity.
  bool IsStable(NodeId node, TimePoint now) const;
  // Whether the node last reported a full, stalled or failing disk, or that it is out of memory.
  bool HasResourceAlarm(NodeId node) const;
  cluster::NodeResources ResourcesOf(NodeId node) const;

  // Whether the node was too full for a resharding during the last minute. That delays the next
  // attempt after an abort, which would probably fail in the same way.
  bool WasShortOfMemory(NodeId node, TimePoint now) const;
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
  // The version of the cluster map (the cluster's metadata) that the node last reported, or 0.
  uint64_t MapVersion(NodeId node) const;
  // A tombstone in the cluster map tells a node to delete a replica. Returns the tombstones for
  // which the node has reported that the deletion is complete.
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
    cluster::NodeResources resources = {};

    std::optional<TimePoint> short_of_memory_at = {};
  };

  const std::chrono::nanoseconds alive_timeout_;
  TimePoint leader_since_;
  std::map<NodeId, Entry> entries_;
};

}  // namespace vectron::placement
