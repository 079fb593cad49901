#include "api/grpc/grpc_cluster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;

TEST(GrpcClusterTest, ConvertsReplicasAndBlockedReason) {
  cluster::ClusterStatus status;
  cluster::ClusterStatus::Node& node = status.nodes.emplace_back();
  node.info.node = NodeId(3);
  node.info.addresses = {"h:1", "h:2", "h:3"};
  node.info.roles = {false, true, true};
  status.groups.emplace_back().group = kPlacementGroup;
  cluster::ClusterStatus::Group& group = status.groups.emplace_back();
  group.collection = "c";
  group.group = GroupId(17);
  group.epoch = {2, 5};
  group.range = {8, 15};
  group.replica_count = 3;
  group.term = Term(6);
  group.blocked_reason = "more workers";
  cluster::ClusterStatus::Replica& replica = group.replicas.emplace_back();
  replica.info = {ReplicaId(4), NodeId(3), cluster::ReplicaState::kJoining};
  replica.live = true;
  replica.applied = LogIndex(100);
  replica.lag = 7;
  replica.point_count = 50;
  replica.store_bytes = 4096;
  replica.failure = "corrupt";

  v1::ClusterStatusResponse message;
  FillClusterStatus(status, &message);
  EXPECT_THAT(message.workers(0).roles(), testing::ElementsAre(v1::ROLE_WORKER, v1::ROLE_GATEWAY));
  EXPECT_EQ(message.workers(0).grpc_address(), "h:3");
  ASSERT_EQ(message.groups_size(), 2);
  // The placement driver's Raft group is not a shard, so it has no shard id or hash range.
  EXPECT_EQ(message.groups(0).shard_id(), 0u);
  EXPECT_EQ(message.groups(0).hash_last(), 0u);
  EXPECT_EQ(message.groups(1).ShortDebugString(),
            "collection: \"c\" shard_id: 17 hash_first: 8 hash_last: 15 "
            "epoch { version: 2 conf_version: 5 } term: 6 "
            "replicas { replica_id: 4 node_id: 3 state: MEMBER_STATE_JOINING live: true "
            "applied_index: 100 lag: 7 point_count: 50 store_bytes: 4096 failure: \"corrupt\" } "
            "replica_count: 3 blocked_reason: \"more workers\"");
}

TEST(GrpcClusterTest, ConvertsEveryKindOfChange) {
  const auto convert = [](auto fill) {
    v1::ChangeClusterRequest request;
    fill(&request);
    return ToClusterChange(request).value();
  };
  const auto move = std::get<cluster::MoveReplica>(convert([](v1::ChangeClusterRequest* request) {
    request->mutable_move_replica()->set_shard_id(16);
    request->mutable_move_replica()->set_from_node_id(1);
    request->mutable_move_replica()->set_to_node_id(2);
  }));
  EXPECT_EQ(move.shard, ShardId(16));
  EXPECT_EQ(move.from, NodeId(1));
  EXPECT_EQ(move.to, NodeId(2));
  const auto transfer = std::get<cluster::TransferLeadership>(convert([](auto* request) {
    request->mutable_transfer_leadership()->set_shard_id(16);
    request->mutable_transfer_leadership()->set_to_node_id(2);
  }));
  EXPECT_EQ(transfer.shard, ShardId(16));
  EXPECT_EQ(transfer.to, NodeId(2));
  const auto factor = std::get<cluster::SetReplicationFactor>(convert([](auto* request) {
    request->mutable_set_replication_factor()->set_collection("c");
    request->mutable_set_replication_factor()->set_replication_factor(3);
  }));
  EXPECT_EQ(factor.collection, "c");
  EXPECT_EQ(factor.replication_factor, 3u);
  const NodeId node(5);
  EXPECT_EQ(std::get<cluster::DrainNode>(convert([](auto* request) {
              request->mutable_drain_node()->set_node_id(5);
            })).node,
            node);
  EXPECT_EQ(std::get<cluster::UndrainNode>(convert([](auto* request) {
              request->mutable_undrain_node()->set_node_id(5);
            })).node,
            node);
  EXPECT_EQ(std::get<cluster::RemoveNode>(convert([](auto* request) {
              request->mutable_remove_node()->set_node_id(5);
            })).node,
            node);
  EXPECT_EQ(std::get<cluster::AddPlacementMember>(convert([](auto* request) {
              request->mutable_add_placement_member()->set_node_id(5);
            })).node,
            node);
  EXPECT_EQ(std::get<cluster::RemovePlacementMember>(convert([](auto* request) {
              request->mutable_remove_placement_member()->set_node_id(5);
            })).node,
            node);
  const auto recovery = std::get<cluster::RecoverShard>(convert([](auto* request) {
    request->mutable_recover_shard()->set_shard_id(16);
    request->mutable_recover_shard()->set_accept_data_loss(true);
  }));
  EXPECT_EQ(recovery.shard, ShardId(16));
  EXPECT_TRUE(recovery.accept_data_loss);
  EXPECT_EQ(ReasonOf(ToClusterChange({}).status()), Reason::kInvalidArgument);
}

TEST(GrpcClusterTest, VerifyReportsMismatchIfReplicaFailsOrDiffers) {
  gateway::VerifyReport report{LogIndex(7), {}};
  const cluster::ContentHash content{3, 1, 2};
  report.replicas.push_back({{ReplicaId(11), NodeId(1)}, content});
  report.replicas.push_back({{ReplicaId(12), NodeId(2)}, content});
  v1::VerifyShardResponse message;
  FillVerifyReport(report, &message);
  EXPECT_TRUE(message.equal());
  EXPECT_EQ(message.log_index(), 7u);
  EXPECT_EQ(message.replicas(1).content_hash(), "00000000000000020000000000000001");
  EXPECT_EQ(message.replicas(1).replica_id(), 12u);

  report.replicas[1].content = MakeError(Reason::kUnavailable, "gone");
  v1::VerifyShardResponse incomplete;
  FillVerifyReport(report, &incomplete);
  EXPECT_FALSE(incomplete.equal());
  EXPECT_NE(incomplete.replicas(1).failure().find("gone"), std::string::npos);
  report.replicas[1].content = cluster::ContentHash{3, 1, 3};
  v1::VerifyShardResponse mismatch;
  FillVerifyReport(report, &mismatch);
  EXPECT_FALSE(mismatch.equal());
}

}  // namespace
}  // namespace vectron::api
