#include "server/membership/readiness.h"

#include <gtest/gtest.h>

#include <set>

#include "consensus/testing/manual_clock.h"

namespace vectron::server {
namespace {

using std::chrono::seconds;

// A cluster of nodes 1 to 4 with three Raft groups: the placement group, which stores the cluster
// metadata, and shards 16 and 17. Each group has replicas on nodes 1 to 3. Node id 0 stands for a
// gateway that is not a cluster member and hosts no replicas.
class ReadinessTest : public ::testing::Test {
 protected:
  ReadinessTest() {
    for (uint64_t id = 1; id <= 4; ++id) {
      auto& node = status_.nodes.emplace_back();
      node.info.node = NodeId(id);
      node.info.addresses.internal = "host:" + std::to_string(id);
      node.alive = true;
    }
    for (const GroupId id : {kPlacementGroup, GroupId(16), GroupId(17)}) {
      auto& group = status_.groups.emplace_back();
      group.group = id;
      group.replica_count = 3;
      group.leader = NodeId(1);
      for (uint64_t node = 1; node <= 3; ++node) AddReplica(&group, node);
    }
  }

  static void AddReplica(cluster::ClusterStatus::Group* group, uint64_t node,
                         cluster::ReplicaState state = cluster::ReplicaState::kMember) {
    auto& replica = group->replicas.emplace_back();
    replica.info = {ReplicaId(node), NodeId(node), state};
    replica.live = true;
  }

  void LoseQuorum(size_t index) {
    auto& group = status_.groups[index];
    group.leader.reset();
    group.replicas[1].live = group.replicas[2].live = false;
    group.blocked_reason = "no quorum";
    failing_groups_.insert(group.group);
  }

  ReadinessChecker Start(uint64_t node, cluster::Roles roles = {}) {
    const auto placement = [this]() -> StatusOr<cluster::ClusterStatus> {
      ++placement_calls_;
      if (failing_groups_.contains(kPlacementGroup))
        return MakeError(Reason::kUnavailable, "timeout");
      return status_;
    };
    const auto probe = [this](const std::vector<ReadinessChecker::Probe>& probes) {
      std::vector<Status> results(probes.size());
      for (size_t i = 0; i < probes.size(); ++i) {
        if (failing_groups_.contains(probes[i].group)) results[i] = Internal("timeout");
      }
      return results;
    };
    return {NodeId(node), roles, {&clock_, [this] { return status_; }, placement, probe}};
  }

  vectron::testing::ManualClock clock_;
  cluster::ClusterStatus status_;
  std::set<GroupId> failing_groups_;
  int placement_calls_ = 0;
};

TEST_F(ReadinessTest, RestartedNodeWaitsForAllReplicasOnlyAtStartup) {
  ReadinessChecker checker = Start(2);
  failing_groups_ = {GroupId(17)};
  EXPECT_FALSE(checker.Check().ok());
  clock_.Advance(seconds(600));
  EXPECT_FALSE(checker.Check().ok());
  failing_groups_.clear();
  EXPECT_TRUE(checker.Check().ok());
  failing_groups_ = {GroupId(17)};
  placement_calls_ = 0;
  clock_.Advance(seconds(600));
  EXPECT_TRUE(checker.Check().ok());
  EXPECT_EQ(placement_calls_, 0);
}

TEST_F(ReadinessTest, WipedNodeWaitsUntilItsLostReplicasAreReplaced) {
  status_.nodes[2].info.state = cluster::NodeState::kRemoved;
  ReadinessChecker checker = Start(4);
  for (auto& group : status_.groups) {
    EXPECT_FALSE(checker.Check().ok());
    AddReplica(&group, 4, cluster::ReplicaState::kJoining);
    EXPECT_FALSE(checker.Check().ok());
    group.replicas.resize(2);
    AddReplica(&group, 4);
  }
  EXPECT_TRUE(checker.Check().ok());
}

TEST_F(ReadinessTest, NewNodeWaitsForMissingReplicasButNotForRebalancing) {
  AddReplica(&status_.groups[1], 4, cluster::ReplicaState::kJoining);
  EXPECT_TRUE(Start(4).Check().ok());
  status_.groups[2].replicas.pop_back();
  EXPECT_FALSE(Start(4).Check().ok());
}

TEST_F(ReadinessTest, ReplacementNodeIsNotReadyAfterQuorumLoss) {
  LoseQuorum(1);
  status_.groups.resize(2);
  status_.groups[0].replicas[2].info.node = NodeId(4);
  status_.nodes[2].alive = false;
  EXPECT_TRUE(Start(4).Check().ok());
  // Node 3 loses its address, which means that a replacement node with an empty disk has taken it.
  status_.nodes[2].info.addresses = {};
  EXPECT_FALSE(Start(4).Check().ok());
  EXPECT_TRUE(Start(1).Check().ok());
  auto& replicas = status_.groups[1].replicas;
  replicas = {replicas[2]};  // The shard's only replica was on the replaced node 3.
  EXPECT_FALSE(Start(4).Check().ok());
  EXPECT_TRUE(Start(1).Check().ok());
}

TEST_F(ReadinessTest, NodesStayReadyWhenNoNodeCanUseAShard) {
  LoseQuorum(1);
  for (const size_t group_count : {3u, 2u}) {
    status_.groups.resize(group_count);
    for (const uint64_t node : {0u, 1u, 4u}) {
      EXPECT_EQ(Start(node).Check().value_or(""), "shard 16 cannot serve: no quorum\n");
    }
  }
}

TEST_F(ReadinessTest, LeaderlessShardIsIgnoredAfterTimeout) {
  status_.groups[1].leader.reset();
  failing_groups_ = {GroupId(16)};
  ReadinessChecker checker = Start(1);
  EXPECT_FALSE(checker.Check().ok());
  clock_.Advance(seconds(31));
  EXPECT_TRUE(checker.Check().ok());
}

TEST_F(ReadinessTest, ReadyWithoutPlacementGroupQuorumIfAnyShardIsAvailable) {
  status_.placement_error = "placement has no quorum";
  LoseQuorum(0);
  LoseQuorum(1);
  ReadinessChecker checker = Start(1);
  EXPECT_TRUE(checker.Check().ok());
  LoseQuorum(2);
  EXPECT_EQ(checker.Check().status().message(), "placement has no quorum");
}

TEST_F(ReadinessTest, GatewayWaitsForTheFirstWorker) {
  const cluster::Roles gateway{.placement = false, .worker = false};
  status_.groups.resize(1);
  EXPECT_TRUE(Start(0, gateway).Check().ok());
  for (auto& node : status_.nodes) node.info.roles.worker = false;
  EXPECT_FALSE(Start(0, gateway).Check().ok());
  EXPECT_TRUE(Start(1, {.worker = false}).Check().ok());
}

TEST_F(ReadinessTest, GatewayPartitionedFromHealthyShardsIsNotReady) {
  ReadinessChecker checker = Start(0);
  EXPECT_TRUE(checker.Check().ok());
  failing_groups_ = {GroupId(16), GroupId(17)};
  EXPECT_TRUE(checker.Check().ok()) << "one failed probe is tolerated";
  EXPECT_FALSE(Start(0).Check().ok());
  clock_.Advance(seconds(9));
  EXPECT_FALSE(checker.Check().ok());
  failing_groups_.erase(GroupId(17));
  EXPECT_TRUE(checker.Check().ok());
}

}  // namespace
}  // namespace vectron::server
