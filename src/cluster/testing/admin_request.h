#pragma once

#include <cstdint>
#include <string>

#include "base/ids.h"
#include "vectron/v1/vectron.pb.h"

// One-line constructors of the admin commands, for tests.

namespace vectron::admin_request {

inline v1::ChangeClusterRequest SetReplicationFactor(const std::string& collection,
                                                     uint32_t factor) {
  v1::ChangeClusterRequest request;
  request.mutable_set_replication_factor()->set_collection(collection);
  request.mutable_set_replication_factor()->set_replication_factor(factor);
  return request;
}

inline v1::ChangeClusterRequest MoveReplica(ShardId shard, NodeId from, NodeId to) {
  v1::ChangeClusterRequest request;
  request.mutable_move_replica()->set_shard_id(shard.value());
  request.mutable_move_replica()->set_from_node_id(from.value());
  request.mutable_move_replica()->set_to_node_id(to.value());
  return request;
}

inline v1::ChangeClusterRequest TransferLeadership(ShardId shard, NodeId to) {
  v1::ChangeClusterRequest request;
  request.mutable_transfer_leadership()->set_shard_id(shard.value());
  request.mutable_transfer_leadership()->set_to_node_id(to.value());
  return request;
}

inline v1::ChangeClusterRequest DrainNode(NodeId node) {
  v1::ChangeClusterRequest request;
  request.mutable_drain_node()->set_node_id(node.value());
  return request;
}

inline v1::ChangeClusterRequest UndrainNode(NodeId node) {
  v1::ChangeClusterRequest request;
  request.mutable_undrain_node()->set_node_id(node.value());
  return request;
}

inline v1::ChangeClusterRequest RemoveNode(NodeId node) {
  v1::ChangeClusterRequest request;
  request.mutable_remove_node()->set_node_id(node.value());
  return request;
}

inline v1::ChangeClusterRequest AddPlacementMember(NodeId node) {
  v1::ChangeClusterRequest request;
  request.mutable_add_placement_member()->set_node_id(node.value());
  return request;
}

inline v1::ChangeClusterRequest RemovePlacementMember(NodeId node) {
  v1::ChangeClusterRequest request;
  request.mutable_remove_placement_member()->set_node_id(node.value());
  return request;
}

inline v1::ChangeClusterRequest RecoverShard(ShardId shard, bool accept_data_loss) {
  v1::ChangeClusterRequest request;
  request.mutable_recover_shard()->set_shard_id(shard.value());
  request.mutable_recover_shard()->set_accept_data_loss(accept_data_loss);
  return request;
}

}  // namespace vectron::admin_request
