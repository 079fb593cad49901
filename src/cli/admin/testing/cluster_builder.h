#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

// The replicas of a Raft group, as pairs of node id and state: 'm' for member, 'j' for joining or
// 'l' for leaving. The first replica is the leader.
using Replicas = std::vector<std::pair<uint64_t, char>>;

inline void FillGroup(const Replicas& replicas, v1::GroupStatus* group) {
  group->set_replica_count(static_cast<uint32_t>(replicas.size()));
  group->set_leader_node_id(replicas.front().first);
  group->set_term(4);
  for (const auto& [node, state] : replicas) {
    v1::GroupStatus::Replica* replica = group->add_replicas();
    replica->set_node_id(node);
    replica->set_replica_id(node);
    replica->set_live(true);
    replica->set_state(state == 'm'   ? v1::MEMBER_STATE_MEMBER
                       : state == 'j' ? v1::MEMBER_STATE_JOINING
                                      : v1::MEMBER_STATE_LEAVING);
  }
}

// Returns a cluster status with five live nodes. `placement` lists the replicas of the placement
// driver's Raft group.
inline v1::ClusterStatusResponse MakeClusterStatus(const Replicas& placement) {
  v1::ClusterStatusResponse status;
  status.set_cluster_id("test");
  status.set_map_version(9);
  for (uint64_t id = 1; id <= 5; ++id) {
    v1::WorkerStatus* node = status.add_workers();
    node->set_node_id(id);
    node->set_state(v1::WORKER_STATE_UP);
    node->set_alive(true);
    for (const v1::Role role : {v1::ROLE_PLACEMENT, v1::ROLE_WORKER, v1::ROLE_GATEWAY}) {
      node->add_roles(role);
    }
  }
  FillGroup(placement, status.add_groups());
  return status;
}

inline v1::GroupStatus* AddShard(uint64_t id, const std::string& collection,
                                 const Replicas& replicas, v1::ClusterStatusResponse* status) {
  v1::GroupStatus* group = status->add_groups();
  group->set_collection(collection);
  group->set_shard_id(id);
  group->set_hash_last(~uint64_t{0});
  FillGroup(replicas, group);
  return group;
}

}  // namespace vectron::cli
