#include "placement/admin_commands.h"

#include <gtest/gtest.h>

#include "cluster/testing/admin_request.h"
#include "placement/testing/catalog_fixture.h"
#include "placement/testing/simulated_cluster.h"

namespace vectron::placement {
namespace {

using std::chrono::seconds;
using testing::Config;
using testing::SimulatedCluster;

// Node 1 is a member of the placement group (the placement driver's Raft group) and is not a
// worker. Nodes 2 to 5 are workers. Collection `a` has one shard, with replicas on nodes 2, 3 and
// 4. Collection `b` has one shard, with a single replica on node 5.
class AdminCommandsTest : public ::testing::Test {
 protected:
  AdminCommandsTest() : cluster_(SimulatedCluster::Options{}) {
    cluster::RegisterRequest first = testing::Registration(1);
    first.roles.worker = false;
    cluster_.Apply(commands::RegisterNode(first));
    for (int i = 0; i < 4; ++i) cluster_.AddNode();
    cluster_.Create(Config("a", 1, 3));
    cluster_.Create(Config("b", 1, 1));
    EXPECT_TRUE(cluster_.Settle());
    a_ = Shard("a").id;
    b_ = Shard("b").id;
    EXPECT_EQ(Shard("b").replicas[0].node, NodeId(5));
  }

  const cluster::ShardInfo& Shard(const std::string& name) const {
    return cluster_.catalog().collections.at(name).shards[0];
  }
  std::string ErrorOf(const cluster::ClusterChange& change,
                      Reason reason = Reason::kInvalidArgument) {
    const Catalog before = cluster_.catalog();
    const Status status = cluster_.RunAdminCommand(change);
    EXPECT_EQ(ReasonOf(status), reason) << status;
    EXPECT_EQ(cluster_.catalog(), before);
    return std::string(status.message());
  }
  void RunOk(const cluster::ClusterChange& change) {
    const Status status = cluster_.RunAdminCommand(change);
    EXPECT_TRUE(status.ok()) << status;
  }

  SimulatedCluster cluster_;
  ShardId a_;
  ShardId b_;
};

TEST_F(AdminCommandsTest, ErrorsNameUnknownNodesAndShards) {
  const NodeId missing_node(99);
  EXPECT_EQ(ErrorOf(admin_request::DrainNode(missing_node)), "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::UndrainNode(missing_node)), "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::RemoveNode(missing_node)), "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::AddPlacementMember(missing_node)), "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::RemovePlacementMember(missing_node)), "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(a_, NodeId(2), missing_node)),
            "node 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(ShardId(99), NodeId(2), NodeId(5))),
            "shard 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::TransferLeadership(ShardId(1), NodeId(2))),
            "shard 1 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::SetReplicationFactor("zoo", 3), Reason::kCollectionNotFound),
            "there is no collection 'zoo'");
  ErrorOf(admin_request::SetReplicationFactor("a", 0));
  ErrorOf(cluster::ClusterChange());  // a kind of change from a newer release
}

TEST_F(AdminCommandsTest, RejectsInvalidMoves) {
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(a_, NodeId(5), NodeId(1))),
            "node 5 has no replica of shard 16 of collection 'a'");
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(a_, NodeId(2), NodeId(3))),
            "node 3 already has a replica of shard 16 of collection 'a'");
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(a_, NodeId(2), NodeId(1))),
            "node 1 does not have the worker role");
  EXPECT_EQ(ErrorOf(admin_request::TransferLeadership(a_, NodeId(5))),
            "node 5 is not a member of shard 16 of collection 'a'");
  RunOk(admin_request::DrainNode(NodeId(5)));
  EXPECT_EQ(ErrorOf(admin_request::MoveReplica(a_, NodeId(2), NodeId(5))),
            "node 5 is being drained");
}

TEST_F(AdminCommandsTest, MoveIsIdempotent) {
  const auto move = admin_request::MoveReplica(a_, NodeId(2), NodeId(5));
  RunOk(move);
  const Catalog in_progress = cluster_.catalog();
  RunOk(move);
  EXPECT_EQ(cluster_.catalog(), in_progress);
  EXPECT_NE(ErrorOf(admin_request::MoveReplica(a_, NodeId(3), NodeId(2))).find("has a replica"),
            std::string::npos)
      << "the old replica stays until the new one is ready";
  EXPECT_TRUE(cluster_.Settle());
  const Catalog done = cluster_.catalog();
  RunOk(move);
  EXPECT_EQ(cluster_.catalog(), done);
}

TEST_F(AdminCommandsTest, AllowsOneMembershipChangePerShardAtATime) {
  RunOk(admin_request::MoveReplica(b_, NodeId(5), NodeId(2)));
  EXPECT_NE(ErrorOf(admin_request::MoveReplica(b_, NodeId(2), NodeId(3)), Reason::kUnavailable)
                .find("is in progress"),
            std::string::npos);
}

TEST_F(AdminCommandsTest, RemovalNeverLosesData) {
  EXPECT_EQ(ErrorOf(admin_request::RemoveNode(NodeId(5))),
            "node 5 is alive and still has replicas, including one of shard 17 of collection 'b': "
            "drain it first, or stop it");
  cluster_.Kill(NodeId(5));
  cluster_.Run(seconds(10));
  EXPECT_NE(ErrorOf(admin_request::RemoveNode(NodeId(5))).find("shard 17 of collection 'b'"),
            std::string::npos);
  cluster_.Start(NodeId(5));
  cluster_.Kill(NodeId(2));
  cluster_.Run(seconds(10));
  RunOk(admin_request::RemoveNode(NodeId(2)));  // the other two replicas are alive
  RunOk(admin_request::RemoveNode(NodeId(2)));
  EXPECT_EQ(ErrorOf(admin_request::UndrainNode(NodeId(2))), "node 2 was permanently removed");
  EXPECT_TRUE(cluster_.Settle());
  EXPECT_EQ(Shard("a").replicas.size(), 3u);

  RunOk(admin_request::DrainNode(NodeId(5)));
  EXPECT_TRUE(cluster_.Settle());
  EXPECT_EQ(Shard("b").replicas[0].node, NodeId(3)) << "moved to the least loaded worker";
}

TEST_F(AdminCommandsTest, RecoveryRequiresLostQuorumAndTheAcceptDataLossFlag) {
  EXPECT_EQ(ErrorOf(admin_request::RecoverShard(ShardId(99), true)), "shard 99 does not exist");
  EXPECT_EQ(ErrorOf(admin_request::RecoverShard(a_, true)),
            "shard 16 of collection 'a' has a leader: there is nothing to recover");
  cluster_.Kill(NodeId(2));
  cluster_.Run(seconds(10));
  EXPECT_NE(ErrorOf(admin_request::RecoverShard(a_, true)).find("has a leader"), std::string::npos);
  cluster_.Kill(NodeId(3));
  cluster_.Run(seconds(10));
  const std::string warning = ErrorOf(admin_request::RecoverShard(a_, false));
  for (const char* part :
       {"shard 16 of collection 'a' would be recovered from 1 of 3 replicas", "on node 4",
        "may lose data", "the replicas on nodes 2, 3 are quarantined", "--accept-data-loss"}) {
    EXPECT_NE(warning.find(part), std::string::npos) << warning;
  }
  RunOk(admin_request::RecoverShard(a_, true));
  EXPECT_TRUE(cluster_.Settle());
  EXPECT_NE(ErrorOf(admin_request::RecoverShard(a_, true)).find("has a leader"), std::string::npos);
  // Nodes 2 and 3 restart and delete their stale replicas, and the shard regains three replicas.
  cluster_.Start(NodeId(2));
  cluster_.Start(NodeId(3));
  EXPECT_TRUE(cluster_.Settle());
  EXPECT_EQ(Shard("a").replicas.size(), 3u);
  EXPECT_TRUE(cluster_.LeaderOf(a_).has_value());
  EXPECT_TRUE(cluster_.catalog().tombstones.empty());
  EXPECT_EQ(cluster_.violation(), "");
}

TEST_F(AdminCommandsTest, ShardWithoutASurvivorIsReplacedAndItsFilesAreKept) {
  cluster_.Kill(NodeId(5));
  cluster_.Run(seconds(10));
  const std::string preview = ErrorOf(admin_request::RecoverShard(b_, false));
  for (const char* part : {"replaced by an empty shard", "replica on node 5: unreachable",
                           "(5) would be permanently removed"}) {
    EXPECT_NE(preview.find(part), std::string::npos) << preview;
  }
  const cluster::ShardInfo lost = Shard("b");
  RunOk(admin_request::RecoverShard(b_, true));
  EXPECT_NE(Shard("b").id, lost.id);
  EXPECT_EQ(Shard("b").range, lost.range);
  EXPECT_EQ(cluster_.catalog().nodes.at(NodeId(5)).state, cluster::NodeState::kRemoved);
  EXPECT_TRUE(cluster_.catalog().tombstones.empty());
}

TEST_F(AdminCommandsTest, DrainedNodeCanBeRemovedWhileAlive) {
  RunOk(admin_request::RemovePlacementMember(NodeId(2)));
  EXPECT_TRUE(cluster_.Settle());
  RunOk(admin_request::DrainNode(NodeId(2)));
  EXPECT_TRUE(cluster_.Settle());
  RunOk(admin_request::RemoveNode(NodeId(2)));
  EXPECT_EQ(cluster_.catalog().nodes.at(NodeId(2)).state, cluster::NodeState::kRemoved);
}

TEST_F(AdminCommandsTest, PlacementMemberRemovalPreservesQuorum) {
  const auto& placement = cluster_.catalog().placement.replicas;
  ASSERT_EQ(placement.size(), 3u);
  NodeId non_member(2);
  while (std::any_of(placement.begin(), placement.end(),
                     [&](const auto& replica) { return replica.node == non_member; })) {
    non_member = NodeId(non_member.value() + 1);
  }
  RunOk(admin_request::RemovePlacementMember(non_member));  // not a member, so a no-op
  RunOk(admin_request::AddPlacementMember(non_member));
  EXPECT_EQ(cluster_.catalog().placement_size, 4u);
  EXPECT_TRUE(cluster_.Settle());
  EXPECT_EQ(placement.size(), 4u);
  const NodeId second = placement[1].node;
  const NodeId third = placement[2].node;
  cluster_.Kill(second);
  cluster_.Run(seconds(10));
  RunOk(admin_request::RemovePlacementMember(second));
  cluster_.Run(seconds(5));
  cluster_.Kill(third);
  cluster_.Run(seconds(10));
  EXPECT_EQ(
      ErrorOf(admin_request::RemovePlacementMember(non_member)),
      "removing node " + std::to_string(non_member.value()) +
          " would leave the placement group without a quorum: only 1 of 2 members would be alive");
  RunOk(admin_request::RemovePlacementMember(third));
  cluster_.Run(seconds(5));
  RunOk(admin_request::RemovePlacementMember(non_member));
  cluster_.Run(seconds(5));
  EXPECT_EQ(placement.size(), 1u);
  EXPECT_NE(ErrorOf(admin_request::RemovePlacementMember(NodeId(1))).find("is the last member"),
            std::string::npos);
  cluster_.Run(seconds(20));
  EXPECT_EQ(placement.size(), 1u) << "the group keeps the size that the operator chose";
}

}  // namespace
}  // namespace vectron::placement
