#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::server {

// The cluster status as seen by this node alone, derived from its latest cluster map (the nodes and
// the replicas that they host), its local Raft groups and its failure detector. Used when the
// placement driver is unreachable. Thread-safe.
class LocalStatus {
 public:
  // `clock` and `host` must outlive this object. `host` is null for a stateless gateway, which has
  // only the map.
  LocalStatus(NodeId self, const Clock* clock, const consensus::Host* host)
      : self_(self), clock_(*clock), host_(host) {}

  void OnClusterMapChange(cluster::ClusterMapPtr map);
  cluster::ClusterMapPtr Map() const;  // null until the first map arrives

  // If the placement driver has no quorum, returns a message that lists its unreachable members and
  // how long each has been unreachable. Otherwise returns an empty string.
  std::string PlacementDriverError() const;

  // Returns the status in the same form as the placement driver does. `local_replicas` describes
  // the local replicas. For remote replicas, the status shows liveness but no statistics.
  cluster::ClusterStatus Describe(const std::vector<cluster::ReplicaReport>& local_replicas) const;

 private:
  using UnreachableMap = std::map<NodeId, Duration>;  // time unreachable, by node

  UnreachableMap UnreachableNodes() const;
  StatusOr<consensus::GroupStatus> LocalGroup(GroupId id) const;
  std::string PlacementDriverError(const cluster::ClusterMap* map,
                                   const UnreachableMap& unreachable) const;
  v1::GroupStatus DescribeGroup(GroupId id, const std::vector<cluster::ShardReplica>& replicas,
                                const std::vector<cluster::ReplicaReport>& local_replicas,
                                const UnreachableMap& unreachable) const;

  const NodeId self_;
  const Clock& clock_;
  const consensus::Host* const host_;
  mutable Mutex mutex_;
  cluster::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);  // null until the first map arrives
};

}  // namespace vectron::server
