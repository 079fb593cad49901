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

// The cluster as one process sees it: the last map that it got, the groups that it is in, and who
// of the others is silent. For when placement cannot be asked. Thread-safe.
class OwnView {
 public:
  // Both outlive it. `host` is null for a stateless gateway, which knows only the map.
  OwnView(NodeId self, const Clock* clock, const consensus::Host* host)
      : self_(self), clock_(*clock), host_(host) {}

  void OnMap(rpc::ClusterMapPtr map);
  rpc::ClusterMapPtr Map() const;  // null: none yet

  // Why placement decides nothing: most of its members are silent. Names them, and for how long
  // they have been. Empty: it may, as far as is known here.
  std::string PlacementTrouble() const;

  // In the form of placement's answer, with this process's own replicas. Of those elsewhere it has
  // who is alive, and no numbers.
  rpc::ClusterStatus Describe(std::vector<rpc::ReplicaReport> own) const;

 private:
  using Silence = std::map<NodeId, Duration>;  // for how long

  Silence Silent() const;
  StatusOr<consensus::GroupStatus> LocalGroup(GroupId id) const;
  std::string PlacementTrouble(const rpc::ClusterMap* map, const Silence& silent) const;
  rpc::ClusterStatus::Group DescribeGroup(GroupId id,
                                          const std::vector<rpc::ShardReplica>& replicas,
                                          const std::vector<rpc::ReplicaReport>& own,
                                          const Silence& silent) const;

  const NodeId self_;
  const Clock& clock_;
  const consensus::Host* const host_;
  mutable Mutex mutex_;
  rpc::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);  // null: none yet
};

}  // namespace vectron::cmd
