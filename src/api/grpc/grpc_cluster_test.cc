#include "api/grpc/grpc_cluster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;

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
