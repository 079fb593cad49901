#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::server {

// Decides what /readyz and the gRPC health service report (ADR 46). A node is ready when
//
//   1. it has recovered: every Raft group that existed at the node's startup has as many
//      up-to-date replicas as it had before the node restarted or lost its disk, and the indexes of
//      this node's replicas fit into its memory; and
//   2. it can serve: a linearizable read sent from this node succeeds on at least one shard.
//
// Both conditions ignore a group that is unavailable to every node. Otherwise one such group would
// make all nodes unready, and a load balancer would stop sending them requests. Not thread-safe.
class ReadinessChecker {
 public:
  // A linearizable read of one replica.
  struct Probe {
    GroupId group;
    NodeId node;
    uint64_t range_version = 0;  // The expected version of the shard's hash range.
    bool needs_indexes = false;  // Fail if the replica has no memory for its indexes.

    bool operator==(const Probe&) const = default;
  };

  struct Environment {
    const Clock* clock = nullptr;
    // The cluster as this process sees it, without network calls.
    std::function<cluster::ClusterStatus()> local_status;
    // The cluster as the placement driver's leader sees it. Called only while the node is
    // recovering, or if no shard responds to a probe.
    std::function<StatusOr<cluster::ClusterStatus>()> placement_status;
    // Runs the probes concurrently; returns one result for each, in order.
    std::function<std::vector<Status>(const std::vector<Probe>&)> probe;
    // See worker::Worker::CheckIndexesFit.
    std::function<Status(ShardId)> check_indexes_fit;
  };

  // `self` is the local node's id, or 0 for a stateless gateway, which has no id.
  ReadinessChecker(NodeId self, cluster::Roles roles, Environment environment);

  // Call periodically. Blocks while the Environment callbacks run. If the node is ready, returns
  // warnings that do not affect readiness, one per line. Otherwise returns UNAVAILABLE with the
  // reason.
  StatusOr<std::string> Check();

 private:
  Status CheckRecovered(const cluster::ClusterStatus& local);
  // Returns an error if this node's replica cannot be searched, but another one can.
  Status CheckSearchable(const v1::GroupStatus& group) const;
  Status CheckServing(const cluster::ClusterStatus& local);
  // Returns OK if at least one shard responds to a probe.
  Status ProbeShards(const cluster::ClusterStatus& status);

  const NodeId self_;
  const cluster::Roles roles_;
  const Environment environment_;

  // Groups that have yet to recover, with the time each last had a leader. Unset before the first
  // check.
  std::optional<std::map<GroupId, TimePoint>> recovering_;
  bool was_ready_ = false;
  std::optional<Probe> last_good_probe_;
  size_t next_probe_ = 0;
  std::optional<TimePoint> last_served_;  // When CheckServing last succeeded.
};

}  // namespace vectron::server
