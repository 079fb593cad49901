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
//   1. it has recovered: every Raft group that existed at its start has regained the redundancy
//      that it had before the restart or the loss of the node's disk; and
//   2. it can serve: a linearizable read of some shard succeeds from here.
//
// A group that is unavailable to every node is ignored by both conditions, so that it cannot take
// all nodes out of a load balancer. Not thread-safe.
class ReadinessChecker {
 public:
  // A linearizable read of one replica.
  struct Probe {
    GroupId group;
    NodeId node;
    uint64_t range_version = 0;

    bool operator==(const Probe&) const = default;
  };

  struct Environment {
    const Clock* clock = nullptr;
    // The cluster as this process sees it, without network calls.
    std::function<cluster::ClusterStatus()> local_status;
    // The placement leader's view. Called only during recovery and when no shard responds.
    std::function<StatusOr<cluster::ClusterStatus>()> placement_status;
    // Runs the probes concurrently; returns one result for each, in order.
    std::function<std::vector<Status>(const std::vector<Probe>&)> probe;
  };

  // `self` is 0 for a stateless gateway.
  ReadinessChecker(NodeId self, cluster::Roles roles, Environment environment);

  // To be called periodically; blocks for the environment's calls. Returns the problems that do not
  // affect readiness, one per line, or UNAVAILABLE with the reason why the node is not ready.
  StatusOr<std::string> Check();

 private:
  Status CheckRecovered(const cluster::ClusterStatus& local);
  Status CheckServing(const cluster::ClusterStatus& local);
  // Returns the last error if no probed shard responds.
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
  std::optional<TimePoint> last_served_;
};

}  // namespace vectron::server
