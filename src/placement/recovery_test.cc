#include "placement/recovery.h"

#include <gtest/gtest.h>

#include <string>

#include "placement/catalog_codec.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

// Nodes 1 to 5 form the placement group, the Raft group that stores the cluster map (the nodes,
// collections and shards). Nodes 3 to 5 are lost, and nodes 1 and 2 are still running. Recovery
// runs on node 1, which is called the survivor.
class PlacementRecoveryTest : public ::testing::Test {
 protected:
  PlacementRecoveryTest() {
    testing::ApplyOk(commands::InitCluster("c1", testing::InitialMembers(5), 5), &catalog_);
    Create("old", 2, &catalog_);
    input_.survivor = {ReplicaId(1), NodeId(1)};
    input_.lost = {NodeId(3), NodeId(4), NodeId(5)};
    input_.responded = {NodeId(2)};
    input_.newest_map = MakeClusterMap(catalog_);
    input_.checkpoint_version = catalog_.map_version;
  }

  static void Create(const std::string& name, uint64_t node, Catalog* catalog) {
    testing::ApplyOk(commands::CreateCollection({testing::Config(name)}, {{NodeId(node)}}),
                     catalog);
  }

  void Recover() {
    const Command command = DecodeCommand(EncodeCommand(PlanRecovery(input_).value())).value();
    testing::ApplyOk(command, &catalog_);
    const Catalog recovered = catalog_;
    testing::ApplyOk(command, &catalog_);
    EXPECT_EQ(catalog_, recovered) << "repeating the command must have no effect";
  }

  static bool IsRejected(const RecoveryInput& input, const std::string& expected_message) {
    const Status status = PlanRecovery(input).status();
    return ReasonOf(status) == Reason::kInvalidArgument &&
           std::string(status.message()).contains(expected_message);
  }

  Catalog catalog_;
  RecoveryInput input_;
};

TEST_F(PlacementRecoveryTest, SurvivorBecomesTheOnlyMemberUnderANewId) {
  Recover();
  ASSERT_EQ(catalog_.placement.replicas.size(), 1u);
  EXPECT_EQ(catalog_.placement.replicas[0].node, NodeId(1));
  EXPECT_GT(catalog_.placement.replicas[0].replica, ReplicaId(5));
  EXPECT_EQ(catalog_.nodes.at(NodeId(2)).state, cluster::NodeState::kUp);
  EXPECT_EQ(
      ReasonOf(ApplyCommand(commands::RegisterNode(testing::Registration(3)), &catalog_).status()),
      Reason::kInvalidArgument);
  // A tombstone tells a node to delete its replica. Only node 2 gets one, because the lost nodes
  // are removed from the cluster.
  ASSERT_EQ(catalog_.tombstones.size(), 1u);
  EXPECT_EQ(*catalog_.tombstones.begin(),
            (cluster::Tombstone{kPlacementGroup, ReplicaId(2), NodeId(2)}));
}

TEST_F(PlacementRecoveryTest, StaleSurvivorUsesTheNewestMapAndReusesNoIds) {
  Catalog lost_catalog = catalog_;  // the state of the lost majority
  Create("seen", 2, &lost_catalog);
  input_.newest_map = MakeClusterMap(lost_catalog);
  Create("unseen", 3, &lost_catalog);
  testing::ApplyOk(commands::RegisterNode(testing::Registration(6)), &lost_catalog);
  // The survivor's log ends with uncommitted entries that conflict with the lost majority's log.
  Create("overwritten1", 1, &catalog_);
  Create("overwritten2", 1, &catalog_);
  Recover();
  EXPECT_EQ(catalog_.collections.size(), 2u);
  EXPECT_EQ(catalog_.collections.at("seen"), lost_catalog.collections.at("seen"));
  EXPECT_GT(catalog_.map_version, lost_catalog.map_version);
  EXPECT_GT(catalog_.next_node, lost_catalog.next_node);
  EXPECT_GT(catalog_.next_collection, lost_catalog.next_collection);
  EXPECT_GT(catalog_.next_shard, lost_catalog.next_shard);
  EXPECT_GT(catalog_.next_replica, lost_catalog.next_replica);
}

TEST_F(PlacementRecoveryTest, UpToDateSurvivorKeepsItsLogTail) {
  Create("unpublished", 1, &catalog_);
  Recover();
  EXPECT_TRUE(catalog_.collections.contains("unpublished"));
}

TEST_F(PlacementRecoveryTest, RejectsUnnecessaryOrUnsafeRecovery) {
  RecoveryInput input = input_;
  input.lost.erase(NodeId(3));
  EXPECT_TRUE(IsRejected(input, "keeps its quorum"));
  input = input_;
  input.lost.insert(NodeId(9));
  EXPECT_TRUE(IsRejected(input, "node 9 does not exist"));
  input = input_;
  input.lost.insert(NodeId(1));
  EXPECT_TRUE(IsRejected(input, "node 1 is running"));
  input = input_;
  input.running = {NodeId(4)};
  EXPECT_TRUE(IsRejected(input, "node 4 is running"));
  input = input_;
  input.responded.clear();
  EXPECT_TRUE(IsRejected(input, "did not send its cluster map"));
  input = input_;
  input.survivor.replica = ReplicaId(7);
  EXPECT_TRUE(IsRejected(input, "not a member"));
}

TEST_F(PlacementRecoveryTest, OtherNodeRecoversOnlyIfNoMemberSurvives) {
  testing::ApplyOk(commands::RegisterNode(testing::Registration(6)), &catalog_);
  input_.newest_map = MakeClusterMap(catalog_);
  input_.survivor = {ReplicaId(), NodeId(6)};
  input_.checkpoint_version = 0;
  input_.lost.insert(NodeId(1));
  EXPECT_TRUE(IsRejected(input_, "recover from node 2"));
  input_.lost.insert(NodeId(2));
  catalog_ = Catalog();
  Recover();
  EXPECT_EQ(catalog_.placement.replicas.at(0).node, NodeId(6));
  EXPECT_TRUE(catalog_.collections.contains("old"));
}

TEST_F(PlacementRecoveryTest, DescriptionNamesOnlyTheAffectedShards) {
  Create("gone", 3, &catalog_);
  input_.newest_map = MakeClusterMap(catalog_);
  const std::string text = DescribeRecovery(input_);
  EXPECT_NE(text.find("'gone' loses all its data"), std::string::npos) << text;
  EXPECT_EQ(text.find("'old'"), std::string::npos) << text;
}

}  // namespace
}  // namespace vectron::placement
