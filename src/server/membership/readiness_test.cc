#include "server/membership/readiness.h"

#include <gtest/gtest.h>

#include <set>

#include "base/testing/manual_runtime.h"
#include "vectron/v1/vectron.pb.h"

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
      v1::WorkerStatus* node = status_.add_workers();
      node->set_node_id(id);
      node->set_internal_address("host:" + std::to_string(id));
      node->set_state(v1::WORKER_STATE_UP);
      node->set_alive(true);
      for (const v1::Role role : {v1::ROLE_PLACEMENT, v1::ROLE_GATEWAY, v1::ROLE_WORKER}) {
        node->add_roles(role);
      }
    }
    for (const uint64_t shard : {0, 16, 17}) {
      v1::GroupStatus* group = status_.add_groups();
      group->set_shard_id(shard);
      group->set_replica_count(3);
      group->set_leader_node_id(1);
      for (uint64_t node = 1; node <= 3; ++node) AddReplica(group, node);
    }
  }

  static void AddReplica(v1::GroupStatus* group, uint64_t node,
                         v1::MemberState state = v1::MEMBER_STATE_MEMBER) {
    v1::GroupStatus::Replica* replica = group->add_replicas();
    replica->set_replica_id(node);
    replica->set_node_id(node);
    replica->set_state(state);
    replica->set_live(true);
  }

  void KeepGroups(int count) {
    status_.mutable_groups()->DeleteSubrange(count, status_.groups_size() - count);
  }

  void LoseQuorum(int index) {
    v1::GroupStatus* group = status_.mutable_groups(index);
    group->clear_leader_node_id();
    for (const int replica : {1, 2}) group->mutable_replicas(replica)->set_live(false);
    group->set_blocked_reason("no quorum");
    failing_groups_.insert(index == 0 ? kPlacementGroup : GroupId(group->shard_id()));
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
        if (probes[i].needs_indexes) results[i] = CheckIndexesFit(probes[i].node);
        if (failing_groups_.contains(probes[i].group)) results[i] = Internal("timeout");
      }
      return results;
    };
    const auto fit = [this, node](ShardId shard) {
      return shard == ShardId(17) ? CheckIndexesFit(NodeId(node)) : OkStatus();
    };
    return {NodeId(node), roles, {&clock_, [this] { return status_; }, placement, probe, fit}};
  }

  Status CheckIndexesFit(NodeId node) const {
    return small_nodes_.contains(node.value()) ? MakeError(Reason::kMemoryFull, "no room")
                                               : OkStatus();
  }

  vectron::testing::ManualRuntime clock_;
  cluster::ClusterStatus status_;
  std::set<GroupId> failing_groups_;
  std::set<uint64_t> small_nodes_;  // They have no room for the indexes of shard 17.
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

TEST_F(ReadinessTest, NodeWhoseIndexesDoNotFitWaitsUnlessTheyFitNowhere) {
  small_nodes_ = {1, 2};
  ReadinessChecker first = Start(1), second = Start(2);
  EXPECT_FALSE(first.Check().ok());
  EXPECT_FALSE(second.Check().ok());
  small_nodes_ = {2};
  EXPECT_TRUE(first.Check().ok());
  // Clients must still reach the other shards, and be able to delete from this one.
  small_nodes_ = {1, 2, 3};
  EXPECT_TRUE(second.Check().ok());
}

TEST_F(ReadinessTest, WipedNodeWaitsUntilItsLostReplicasAreReplaced) {
  status_.mutable_workers(2)->set_state(v1::WORKER_STATE_REMOVED);
  ReadinessChecker checker = Start(4);
  for (auto& group : *status_.mutable_groups()) {
    EXPECT_FALSE(checker.Check().ok());
    AddReplica(&group, 4, v1::MEMBER_STATE_JOINING);
    EXPECT_FALSE(checker.Check().ok());
    group.mutable_replicas()->DeleteSubrange(2, 2);
    AddReplica(&group, 4);
  }
  EXPECT_TRUE(checker.Check().ok());
}

TEST_F(ReadinessTest, NewNodeWaitsForMissingReplicasButNotForRebalancing) {
  AddReplica(status_.mutable_groups(1), 4, v1::MEMBER_STATE_JOINING);
  EXPECT_TRUE(Start(4).Check().ok());
  status_.mutable_groups(2)->mutable_replicas()->RemoveLast();
  EXPECT_FALSE(Start(4).Check().ok());
}

TEST_F(ReadinessTest, ReplacementNodeIsNotReadyAfterQuorumLoss) {
  LoseQuorum(1);
  KeepGroups(2);
  status_.mutable_groups(0)->mutable_replicas(2)->set_node_id(4);
  status_.mutable_workers(2)->set_alive(false);
  EXPECT_TRUE(Start(4).Check().ok());
  // Node 3 loses its address, which means that a replacement node with an empty disk has taken it.
  status_.mutable_workers(2)->clear_internal_address();
  EXPECT_FALSE(Start(4).Check().ok());
  EXPECT_TRUE(Start(1).Check().ok());
  // The shard's only replica was on the replaced node 3.
  status_.mutable_groups(1)->mutable_replicas()->DeleteSubrange(0, 2);
  EXPECT_FALSE(Start(4).Check().ok());
  EXPECT_TRUE(Start(1).Check().ok());
}

TEST_F(ReadinessTest, NodesStayReadyWhenNoNodeCanUseAShard) {
  LoseQuorum(1);
  for (const int group_count : {3, 2}) {
    KeepGroups(group_count);
    for (const uint64_t node : {0u, 1u, 4u}) {
      EXPECT_EQ(Start(node).Check().value_or(""), "shard 16 cannot serve: no quorum\n");
    }
  }
}

TEST_F(ReadinessTest, LeaderlessShardIsIgnoredAfterTimeout) {
  status_.mutable_groups(1)->clear_leader_node_id();
  failing_groups_ = {GroupId(16)};
  ReadinessChecker checker = Start(1);
  EXPECT_FALSE(checker.Check().ok());
  clock_.Advance(seconds(31));
  EXPECT_TRUE(checker.Check().ok());
}

TEST_F(ReadinessTest, ReadyWithoutPlacementGroupQuorumIfAnyShardIsAvailable) {
  status_.set_placement_error("placement has no quorum");
  LoseQuorum(0);
  LoseQuorum(1);
  ReadinessChecker checker = Start(1);
  EXPECT_TRUE(checker.Check().ok());
  LoseQuorum(2);
  EXPECT_EQ(checker.Check().status().message(), "placement has no quorum");
}

TEST_F(ReadinessTest, GatewayWaitsForTheFirstWorker) {
  const cluster::Roles gateway{.placement = false, .worker = false};
  KeepGroups(1);
  EXPECT_TRUE(Start(0, gateway).Check().ok());
  for (auto& node : *status_.mutable_workers()) node.mutable_roles()->RemoveLast();  // the worker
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
