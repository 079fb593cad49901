#include "placement/scheduler.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/random.h"
#include "cluster/testing/admin_request.h"
#include "placement/testing/catalog_fixture.h"
#include "placement/testing/simulated_cluster.h"

namespace vectron::placement {
namespace {

using cluster::ReplicaState;
using std::chrono::minutes;
using std::chrono::seconds;
using testing::Config;
using testing::SimulatedCluster;

// Node 1 runs only the placement driver; the other nodes are workers.
class SchedulerTest : public ::testing::Test {
 protected:
  void SetUp() override { StartCluster({}); }

  void StartCluster(const SimulatedCluster::Options& options) {
    cluster_ = std::make_unique<SimulatedCluster>(options);
    cluster::RegisterRequest first = testing::Registration(1);
    first.roles.worker = false;
    cluster_->Apply(commands::RegisterNode(first));
  }
  // Returns the id of the first new worker.
  NodeId AddWorkers(int count, const cluster::Labels& labels = {}) {
    const NodeId first = cluster_->AddNode("", labels);
    for (int i = 1; i < count; ++i) cluster_->AddNode("", labels);
    return first;
  }
  const std::vector<cluster::ShardInfo>& Shards(const std::string& name = "a") const {
    return cluster_->catalog().collections.at(name).shards;
  }
  std::set<NodeId> NodesOf(const cluster::ShardInfo& shard) const {
    std::set<NodeId> nodes;
    for (const cluster::ShardReplica& replica : shard.replicas) nodes.insert(replica.node);
    return nodes;
  }
  std::map<NodeId, size_t> ReplicaCounts() const {
    std::map<NodeId, size_t> load;
    for (const auto& [name, collection] : cluster_->catalog().collections) {
      for (const cluster::ShardInfo& shard : collection.shards) {
        for (const cluster::ShardReplica& replica : shard.replicas) ++load[replica.node];
      }
    }
    return load;
  }
  void ExpectSettled() {
    EXPECT_TRUE(cluster_->Settle());
    EXPECT_EQ(cluster_->violation(), "");
  }
  std::string BlockedReason() const {
    const Plan plan = cluster_->CurrentPlan();
    return plan.blocked.empty() ? "" : plan.blocked.front().reason;
  }

  std::unique_ptr<SimulatedCluster> cluster_;
};

TEST_F(SchedulerTest, BalancedClusterIsUnchanged) {
  AddWorkers(3);
  cluster_->Create(Config("a", 16, 3));
  cluster_->Run(minutes(2));
  EXPECT_EQ(cluster_->shard_copy_count(), 0u);
  for (const cluster::ShardInfo& shard : Shards()) EXPECT_EQ(shard.epoch, (Epoch{1, 1}));
  std::map<NodeId, size_t> leaders;
  for (const cluster::ShardInfo& shard : Shards()) ++leaders[*cluster_->LeaderOf(shard.id)];
  for (const auto& [node, count] : leaders) EXPECT_LE(count, 7u);
  EXPECT_EQ(leaders.size(), 3u);
}

TEST(LeaderBalance, TransferWaitsForFollowerToCatchUpUnlessOperatorChoseIt) {
  Catalog catalog = testing::ClusterOf(2);
  const std::vector nodes{NodeId(1), NodeId(2)};
  testing::ApplyOk(commands::CreateCollection({Config("a", 2, 2)}, {nodes, nodes}), &catalog);
  const std::vector<cluster::ShardInfo>& shards = catalog.collections.at("a").shards;
  Liveness liveness(seconds(5));
  // Sends a heartbeat from each node and returns the number of planned leadership transfers. Node 1
  // leads both shards. `applied` holds each node's applied index. A Pin names the node that an
  // operator has chosen as a shard's leader.
  const auto transfers_after = [&](const std::vector<uint64_t>& applied,
                                   const std::vector<Pin>& pins = {}) {
    for (const size_t i : {0, 1}) {
      std::vector<cluster::ReplicaReport> reports;
      for (const cluster::ShardInfo& shard : shards) {
        reports.push_back({shard.id, shard.replicas[i].replica, i == 0, Term(1), 1, {}});
        reports.back().stats.applied = LogIndex(applied[i]);
      }
      liveness.OnHeartbeat({nodes[i], 1, reports}, {});
    }
    const ClusterView view(catalog, liveness, {}, {NodeId(1), Term(1)}, {});
    return MakePlan(view, {}, pins).transfers.size();
  };
  EXPECT_EQ(transfers_after({100, 10}), 0u);
  EXPECT_EQ(transfers_after({110, 50}), 0u)
      << "the follower is only a few entries behind, but has lagged for more than one heartbeat";
  EXPECT_EQ(transfers_after({110, 50}, {{shards[0].id, NodeId(2)}}), 1u);
  EXPECT_EQ(transfers_after({9000, 110}), 1u)
      << "the follower is many entries behind, but they were all written since the last heartbeat";
}

TEST_F(SchedulerTest, LoweringReplicationFactorRightAfterACrashKeepsLiveReplicas) {
  for (const uint32_t factor : {1, 2}) {
    StartCluster({});
    const NodeId dead = AddWorkers(3);
    cluster_->Create(Config("a", 12, 3));
    cluster_->Run(seconds(10));
    cluster_->Kill(dead);
    ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::SetReplicationFactor("a", factor)).ok());
    ExpectSettled();
    EXPECT_FALSE(ReplicaCounts().contains(dead));
    for (const cluster::ShardInfo& shard : Shards()) EXPECT_EQ(shard.replicas.size(), factor);
  }
}

TEST_F(SchedulerTest, WorkerWithFullDiskGetsNoReplicas) {
  const NodeId full = AddWorkers(4);
  cluster_->FillDisk(full);
  cluster_->Run(seconds(1));
  cluster_->Create(Config("a", 12, 3));
  ExpectSettled();
  EXPECT_FALSE(ReplicaCounts().contains(full));
}

TEST_F(SchedulerTest, LeadersMoveOffAFullDiskOnlyIfAQuorumIsHealthy) {
  AddWorkers(3);
  cluster_->Create(Config("a", 6, 3));
  ExpectSettled();
  const auto leaders_after_filling = [&](NodeId node) {
    cluster_->FillDisk(node);
    cluster_->Run(seconds(10));
    return std::count_if(Shards().begin(), Shards().end(),
                         [&](const auto& shard) { return cluster_->LeaderOf(shard.id) == node; });
  };
  EXPECT_EQ(leaders_after_filling(NodeId(2)), 0);
  EXPECT_GT(leaders_after_filling(NodeId(3)), 0) << "two of the three disks are now full";
}

TEST_F(SchedulerTest, RebalancingSkipsShardsOfAWorkerNotYetDeclaredDead) {
  AddWorkers(4);
  cluster_->Create(Config("a", 16, 3));
  cluster_->Run(minutes(1));
  const NodeId dead(5);
  cluster_->Kill(dead);
  cluster_->Run(seconds(1));
  const NodeId replacement = cluster_->AddNode();
  cluster_->Run(seconds(20));
  size_t gained = 0;
  for (const cluster::ShardInfo& shard : Shards()) {
    const std::set<NodeId> nodes = NodesOf(shard);
    gained += nodes.contains(replacement) ? 1 : 0;
    EXPECT_FALSE(nodes.contains(dead) && nodes.contains(replacement))
        << "shard " << shard.id.value();
  }
  EXPECT_GT(gained, 0u) << "the new worker should still get replicas of healthy shards";
}

TEST_F(SchedulerTest, DeadWorkerIsReplacedOnlyAfterRepairDelay) {
  const NodeId first = AddWorkers(4);
  cluster_->Create(Config("a", 4, 3));
  cluster_->Run(seconds(10));
  cluster_->Kill(first);
  cluster_->Run(seconds(25));
  EXPECT_EQ(cluster_->shard_copy_count(), 0u);
  ExpectSettled();
  for (const cluster::ShardInfo& shard : Shards()) {
    EXPECT_EQ(shard.replicas.size(), 3u);
    EXPECT_FALSE(NodesOf(shard).contains(first));
  }
  // The worker restarts, deletes its stale replicas, and gets new ones through rebalancing.
  cluster_->Start(first);
  ExpectSettled();
  EXPECT_TRUE(cluster_->catalog().tombstones.empty());
  EXPECT_GE(ReplicaCounts()[first], 2u);
}

TEST_F(SchedulerTest, WaitsForDeadWorkerWhenThereIsNoReplacement) {
  const NodeId first = AddWorkers(3);
  cluster_->Create(Config("a", 2, 3));
  cluster_->Kill(first);
  ExpectSettled();
  EXPECT_EQ(cluster_->shard_copy_count(), 0u);
  EXPECT_EQ(Shards()[0].replicas.size(), 3u);
  EXPECT_EQ(BlockedReason(),
            "the replica on node 2 is lost, and no other node can host a replacement");
  cluster_->Start(first);
  ExpectSettled();
  EXPECT_EQ(cluster_->shard_copy_count(), 0u);
  EXPECT_EQ(BlockedReason(), "");
}

TEST_F(SchedulerTest, WipedWorkerIsReplacedByNewNodeAtItsAddress) {
  cluster_->AddNode("h:1");
  cluster_->AddNode("h:2");
  const NodeId third = cluster_->AddNode("h:3");
  cluster_->Create(Config("a", 3, 3));
  cluster_->Run(seconds(10));
  EXPECT_EQ(cluster_->Wipe(third), std::nullopt) << "the old node has not timed out yet";
  cluster_->Run(seconds(10));
  const auto replacement = cluster_->Wipe(third);
  ASSERT_TRUE(replacement.has_value());
  cluster_->Run(seconds(10));  // shorter than the repair delay for a dead worker
  for (const cluster::ShardInfo& shard : Shards()) {
    EXPECT_TRUE(NodesOf(shard).contains(*replacement));
    EXPECT_EQ(shard.replicas.size(), 3u);
  }
  EXPECT_EQ(cluster_->violation(), "");
}

TEST_F(SchedulerTest, CorruptReplicaIsRecreatedInPlaceIfNoOtherNodeIsAvailable) {
  const NodeId first = AddWorkers(3);
  cluster_->Create(Config("a", 1, 3));
  cluster_->Run(seconds(10));
  cluster_->Corrupt(first, Shards()[0].id);
  cluster_->Run(seconds(4));
  EXPECT_EQ(Shards()[0].epoch.conf_version, 1u) << "the failure may be transient";
  ExpectSettled();
  EXPECT_EQ(NodesOf(Shards()[0]).size(), 3u);
  EXPECT_GT(Shards()[0].replicas.back().replica, Shards()[0].replicas[1].replica);
  EXPECT_EQ(cluster_->shard_copy_count(), 1u);
}

TEST_F(SchedulerTest, SoleReplicaIsNeverRemoved) {
  const NodeId first = AddWorkers(2);
  cluster_->Create(Config("a", 2, 1));
  cluster_->Run(seconds(10));
  const cluster::ShardInfo shard = Shards()[0];
  ASSERT_EQ(shard.replicas[0].node, first);
  cluster_->Corrupt(first, shard.id);
  ExpectSettled();
  EXPECT_EQ(Shards()[0], shard);
}

TEST_F(SchedulerTest, CollectionsGainReplicasWhenWorkersJoin) {
  AddWorkers(1);
  cluster_->Create(Config("a", 1, 3));
  cluster_->Run(seconds(10));
  EXPECT_EQ(BlockedReason(), "has 1 of 3 replicas: 2 more workers are needed");
  AddWorkers(1);
  cluster_->Run(minutes(1));
  // No second replica is added, because a group of two loses its quorum if either replica fails.
  EXPECT_EQ(Shards()[0].replicas.size(), 1u);
  AddWorkers(1);
  ExpectSettled();
  EXPECT_EQ(Shards()[0].replicas.size(), 3u);
  EXPECT_EQ(cluster_->shard_copy_count(), 2u);
}

TEST_F(SchedulerTest, ReplicationFactorCanBeRaisedAndLowered) {
  AddWorkers(5);
  cluster_->Create(Config("a", 5, 1));
  cluster_->Run(seconds(10));
  for (const uint32_t factor : {3u, 5u, 2u, 1u}) {
    ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::SetReplicationFactor("a", factor)).ok());
    ExpectSettled();
    for (const cluster::ShardInfo& shard : Shards()) EXPECT_EQ(shard.replicas.size(), factor);
    for (const auto& [node, count] : ReplicaCounts()) EXPECT_LE(count, factor + 1);
    EXPECT_TRUE(cluster_->catalog().tombstones.empty());
  }
}

TEST_F(SchedulerTest, DrainEmptiesNodeOrWaitsForAnotherNode) {
  const NodeId first = AddWorkers(4);
  cluster_->Create(Config("a", 8, 3));
  cluster_->Run(seconds(10));
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::DrainNode(first)).ok());
  ExpectSettled();
  EXPECT_EQ(ReplicaCounts()[first], 0u);
  const NodeId second(first.value() + 1);
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::DrainNode(second)).ok());
  ExpectSettled();
  EXPECT_EQ(ReplicaCounts()[second], 8u) << "three replicas need three nodes";
  EXPECT_EQ(BlockedReason(), "cannot move its replica off node 3: no other node can host it");
  for (const cluster::ShardInfo& shard : Shards()) EXPECT_NE(cluster_->LeaderOf(shard.id), second);
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::UndrainNode(first)).ok());
  ExpectSettled();
  EXPECT_EQ(ReplicaCounts()[second], 0u);
  EXPECT_EQ(ReplicaCounts()[first], 8u);
}

TEST_F(SchedulerTest, MembersOfNewShardStayUntilAllHaveStarted) {
  const NodeId first = AddWorkers(3);
  cluster_->Create(Config("a", 1, 3));
  cluster_->Kill(first);
  cluster_->AddNode();
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::DrainNode(NodeId(first.value() + 1))).ok());
  cluster_->Run(seconds(10));
  const std::vector<cluster::ShardReplica> replicas = Shards()[0].replicas;
  EXPECT_TRUE(cluster_->LeaderOf(Shards()[0].id).has_value());
  EXPECT_EQ(cluster_->View().groups().back().conf_version, 1u);
  cluster_->Start(first);
  ExpectSettled();
  EXPECT_NE(Shards()[0].replicas, replicas);
}

TEST_F(SchedulerTest, ReplicasSpreadAcrossFailureDomains) {
  AddWorkers(3, {{"zone", "a"}});
  cluster_->Create(Config("a", 4, 3));
  cluster_->Run(seconds(10));
  const NodeId b = cluster_->AddNode("", {{"zone", "b"}});
  const NodeId c = cluster_->AddNode("", {{"zone", "c"}});
  ExpectSettled();
  for (const cluster::ShardInfo& shard : Shards()) {
    EXPECT_TRUE(NodesOf(shard).contains(b));
    EXPECT_TRUE(NodesOf(shard).contains(c));
  }
}

TEST_F(SchedulerTest, NewWorkerGetsItsShareWithoutExtraMoves) {
  AddWorkers(3);
  cluster_->Create(Config("a", 40, 3));
  ExpectSettled();
  const NodeId new_node = AddWorkers(1);
  ExpectSettled();
  const size_t share = ReplicaCounts()[new_node];
  EXPECT_GE(share, 24u);
  EXPECT_LE(share, 31u);
  EXPECT_EQ(cluster_->shard_copy_count(), share) << "no move is wasted";
}

TEST_F(SchedulerTest, OperatorMoveIsNotUndoneByRebalancing) {
  const NodeId first = AddWorkers(4);
  cluster_->Create(Config("a", 4, 3));
  ExpectSettled();
  const cluster::ShardInfo shard = Shards()[0];
  NodeId spare = first;
  while (NodesOf(shard).contains(spare)) spare = NodeId(spare.value() + 1);
  ASSERT_TRUE(
      cluster_->RunAdminCommand(admin_request::MoveReplica(shard.id, shard.replicas[0].node, spare))
          .ok());
  ExpectSettled();
  EXPECT_TRUE(NodesOf(Shards()[0]).contains(spare));
  EXPECT_FALSE(NodesOf(Shards()[0]).contains(shard.replicas[0].node));
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::TransferLeadership(shard.id, spare)).ok());
  ExpectSettled();
  EXPECT_EQ(cluster_->LeaderOf(shard.id), spare);
}

TEST_F(SchedulerTest, MoveIsRolledBackWhenTargetDies) {
  const NodeId first = AddWorkers(4);
  cluster_->Create(Config("a", 1, 3));
  ExpectSettled();
  const cluster::ShardInfo shard = Shards()[0];
  NodeId spare = first;
  while (NodesOf(shard).contains(spare)) spare = NodeId(spare.value() + 1);
  ASSERT_TRUE(
      cluster_->RunAdminCommand(admin_request::MoveReplica(shard.id, shard.replicas[0].node, spare))
          .ok());
  cluster_->Run(seconds(1));
  cluster_->Kill(spare);
  cluster_->Run(seconds(20));
  EXPECT_EQ(Shards()[0].replicas.size(), 4u) << "the target may still return";
  cluster_->Run(seconds(20));
  EXPECT_EQ(Shards()[0].replicas, shard.replicas);
  EXPECT_EQ(cluster_->shard_copy_count(), 1u);
  EXPECT_EQ(cluster_->violation(), "");
}

TEST_F(SchedulerTest, MoveIsRedirectedWhenTargetDies) {
  const NodeId first = AddWorkers(5);
  cluster_->Create(Config("a", 1, 3));
  ExpectSettled();
  const cluster::ShardInfo shard = Shards()[0];
  std::vector<NodeId> spare;
  for (uint64_t i = 0; i < 5; ++i) {
    const NodeId node(first.value() + i);
    if (!NodesOf(shard).contains(node)) spare.push_back(node);
  }
  ASSERT_TRUE(
      cluster_
          ->RunAdminCommand(admin_request::MoveReplica(shard.id, shard.replicas[0].node, spare[0]))
          .ok());
  cluster_->Run(seconds(1));
  cluster_->Kill(spare[0]);
  cluster_->Run(minutes(2));
  EXPECT_TRUE(NodesOf(Shards()[0]).contains(spare[1]));
  EXPECT_EQ(Shards()[0].replicas.size(), 3u);
}

// The move is cancelled as soon as the operator removes the target node, even if the replica being
// moved is the shard's only one.
TEST_F(SchedulerTest, RemovingTargetNodeCancelsMove) {
  const NodeId first = AddWorkers(2);
  cluster_->Create(Config("a", 1, 1));
  ExpectSettled();
  const cluster::ShardInfo shard = Shards()[0];
  const NodeId from = shard.replicas[0].node;
  const NodeId to(2 * first.value() + 1 - from.value());  // the other worker
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::MoveReplica(shard.id, from, to)).ok());
  cluster_->Kill(to);
  cluster_->Run(seconds(10));
  ASSERT_EQ(Shards()[0].replicas.size(), 2u);
  ASSERT_TRUE(cluster_->RunAdminCommand(admin_request::RemoveNode(to)).ok());
  cluster_->Run(seconds(5));
  EXPECT_EQ(Shards()[0].replicas, shard.replicas);
}

// The placement group is the placement driver's own Raft group.
TEST_F(SchedulerTest, PlacementGroupGrowsToThreeAndReplacesDeadMember) {
  const auto members = [&] {
    std::set<NodeId> nodes;
    for (const cluster::ShardReplica& replica : cluster_->catalog().placement.replicas) {
      nodes.insert(replica.node);
    }
    return nodes;
  };
  const NodeId first = AddWorkers(1);
  cluster_->Run(seconds(10));
  EXPECT_EQ(members().size(), 1u) << "two members would lose quorum more often than one";
  AddWorkers(3);
  ExpectSettled();
  EXPECT_EQ(members().size(), 3u);
  ASSERT_TRUE(members().contains(first));
  cluster_->Kill(first);
  ExpectSettled();
  EXPECT_EQ(members().size(), 3u);
  EXPECT_FALSE(members().contains(first));
}

TEST_F(SchedulerTest, ConcurrentChangesAreLimited) {
  SimulatedCluster::Options options;
  options.scheduler.repairs_max = 5;
  options.scheduler.rebalance_moves_max = 2;
  options.scheduler.joining_per_node_max = 2;
  StartCluster(options);
  const NodeId first = AddWorkers(5);
  cluster_->Create(Config("a", 60, 3));
  cluster_->Run(seconds(10));
  cluster_->Kill(first);
  for (int step = 0; step < 2000; ++step) {
    cluster_->Run(std::chrono::milliseconds(250));
    size_t changing_groups = 0;
    std::map<NodeId, size_t> joining;
    for (const cluster::ShardInfo& shard : Shards()) {
      size_t changing_replicas = 0;
      for (const cluster::ShardReplica& replica : shard.replicas) {
        if (replica.state == ReplicaState::kJoining) ++joining[replica.node];
        changing_replicas += replica.state == ReplicaState::kMember ? 0 : 1;
      }
      changing_groups += changing_replicas > 0 ? 1 : 0;
    }
    ASSERT_LE(changing_groups, 5u);
    for (const auto& [node, count] : joining) ASSERT_LE(count, 2u);
  }
  ExpectSettled();
}

TEST_F(SchedulerTest, ShardThatNeverHadALeaderKeepsItsInitialMembers) {
  const NodeId first = AddWorkers(6);
  cluster_->Create(Config("a", 1, 3));
  for (uint64_t i = 0; i < 3; ++i) cluster_->Kill(NodeId(first.value() + i));
  cluster_->Run(minutes(2));
  EXPECT_EQ(Shards()[0].epoch.conf_version, 1u);
  for (uint64_t i = 0; i < 3; ++i) cluster_->Start(NodeId(first.value() + i));
  ExpectSettled();
  EXPECT_TRUE(cluster_->LeaderOf(Shards()[0].id).has_value());
}

}  // namespace
}  // namespace vectron::placement
