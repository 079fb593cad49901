#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"
#include "common/mutex.h"
#include "consensus/host.h"
#include "rpc/placement_api.h"

namespace vectron::cmd {

// The cluster status as seen by this node alone, derived from its latest map, its local Raft groups
// and its failure detector. Used when placement is unreachable. Thread-safe.
class LocalStatus {
 public:
  // `clock` and `host` must outlive this object. `host` is null for a stateless gateway, which has
  // only the map.
  LocalStatus(NodeId self, const Clock* clock, const consensus::Host* host)
      : self_(self), clock_(*clock), host_(host) {}

  void OnMap(rpc::ClusterMapPtr map);
  rpc::ClusterMapPtr Map() const;  // null until the first map arrives

  // If placement has no quorum, returns a message that lists its unreachable members and how long
  // each has been unreachable. Otherwise returns an empty string.
  std::string PlacementError() const;

  // Returns the status in the same form as placement does. `own` describes the local replicas;
  // remote replicas have liveness but no statistics.
  rpc::ClusterStatus Describe(std::vector<rpc::ReplicaReport> own) const;

 private:
  using UnreachableMap = std::map<NodeId, Duration>;  // time unreachable, by node

  UnreachableMap UnreachableNodes() const;
  StatusOr<consensus::GroupStatus> LocalGroup(GroupId id) const;
  std::string PlacementError(const rpc::ClusterMap* map, const UnreachableMap& unreachable) const;
  rpc::ClusterStatus::Group DescribeGroup(GroupId id,
                                          const std::vector<rpc::ShardReplica>& replicas,
                                          const std::vector<rpc::ReplicaReport>& own,
                                          const UnreachableMap& unreachable) const;

  const NodeId self_;
  const Clock& clock_;
  const consensus::Host* const host_;
  mutable Mutex mutex_;
  rpc::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);  // null until the first map arrives
};

}  // namespace vectron::cmd
