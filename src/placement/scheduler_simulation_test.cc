#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "cluster/testing/admin_request.h"
#include "placement/testing/catalog_fixture.h"
#include "placement/testing/simulated_cluster.h"

// Runs the scheduler over long random histories in which nodes crash, restart, lose their disks,
// join and leave, operators issue commands, and messages are lost, duplicated and delayed. The
// scheduler must never violate safety and must eventually converge.

namespace vectron::placement {
namespace {

using std::chrono::seconds;
using testing::Config;
using testing::SimulatedCluster;

bool AcceptsShardReplicas(const ClusterView::Node& node) {
  return node.AcceptsReplicas(/*for_placement=*/false);
}

class RandomScenario {
 public:
  explicit RandomScenario(uint64_t seed) : random_(seed), cluster_(OptionsOf(seed)) {
    cluster::RegisterRequest first = testing::Registration(1);
    first.roles.worker = false;  // the placement driver's leader, which never fails
    cluster_.Apply(commands::RegisterNode(first));
    zone_count_ = random_.Below(4);
    for (uint64_t i = 3 + random_.Below(4); i > 0; --i) Join();
    cluster_.Run(seconds(5));
    cluster_.Create(Config("a", static_cast<uint32_t>(1 + random_.Below(12)), 3));
    cluster_.Create(Config("b", 4, static_cast<uint32_t>(1 + random_.Below(5))));
    cluster_.Run(seconds(5));
  }

  void Run(int events) {
    for (int i = 0; i < events; ++i) {
      InjectEvent();
      cluster_.Run(seconds(random_.Below(random_.Below(2) == 0 ? 3 : 60)));
    }
  }

  void HealAndCheck() {
    for (const NodeId node : down_) cluster_.Start(node);
    ASSERT_TRUE(cluster_.Settle(std::chrono::hours(1))) << "the cluster did not converge";
    ASSERT_EQ(cluster_.violation(), "");
    EXPECT_TRUE(cluster_.catalog().tombstones.empty());
    CheckReplicaCounts();
    CheckBalance();
    // The converged state must be stable.
    const size_t shard_copies = cluster_.shard_copy_count();
    const size_t transfers = cluster_.leader_transfer_count();
    cluster_.Run(std::chrono::minutes(5));
    EXPECT_EQ(cluster_.shard_copy_count(), shard_copies);
    EXPECT_EQ(cluster_.leader_transfer_count(), transfers);
  }

 private:
  static SimulatedCluster::Options OptionsOf(uint64_t seed) {
    SimulatedCluster::Options options;
    options.seed = seed;
    options.loss_percent = seed % 3 == 0 ? 20 : 0;
    return options;
  }

  void Join() {
    cluster::Labels labels;
    if (zone_count_ > 0) labels = {{"zone", std::to_string(random_.Below(zone_count_))}};
    workers_.push_back(cluster_.AddNode(std::to_string(workers_.size()), labels));
  }

  NodeId RandomWorker() { return workers_[random_.Below(workers_.size())]; }

  // Returns a node with a replica that is still joining its shard's Raft group. Killing that node
  // interrupts a membership change.
  std::optional<NodeId> AnyJoiningNode() const {
    for (const auto& [name, collection] : cluster_.catalog().collections) {
      for (const cluster::ShardInfo& shard : collection.shards) {
        for (const cluster::ShardReplica& replica : shard.replicas) {
          if (replica.state == cluster::ReplicaState::kJoining) return replica.node;
        }
      }
    }
    return std::nullopt;
  }

  void InjectEvent() {
    const NodeId node = RandomWorker();
    switch (random_.Below(9)) {
      case 0:
      case 1:
        // Kill one node at a time, so that every shard keeps a quorum.
        if (down_.empty()) Kill(AnyJoiningNode().value_or(node));
        break;
      case 2:
      case 3:
        for (const NodeId other : down_) cluster_.Start(other);
        down_.clear();
        break;
      case 4:
        if (workers_.size() < 9) Join();
        break;
      case 5:
        // The command may be rejected, which is harmless here.
        cluster_.RunAdminCommand(admin_request::DrainNode(node)).IgnoreError();
        break;
      case 6:
        cluster_.RunAdminCommand(admin_request::UndrainNode(node)).IgnoreError();
        break;
      case 7: {
        const auto factor =
            admin_request::SetReplicationFactor("b", static_cast<uint32_t>(1 + random_.Below(5)));
        ASSERT_TRUE(cluster_.RunAdminCommand(factor).ok());
        break;
      }
      default:
        Wipe(node);
    }
  }

  void Kill(NodeId node) {
    cluster_.Kill(node);
    down_.insert(node);
  }

  // Erases the node's disk and restarts it as a new node. Does nothing if data could be lost.
  void Wipe(NodeId node) {
    if (!down_.empty() || !AllShardsHealthy()) return;
    cluster_.Kill(node);
    cluster_.Run(seconds(6));
    const auto replacement = cluster_.Wipe(node);
    ASSERT_TRUE(replacement.has_value());
    std::replace(workers_.begin(), workers_.end(), node, *replacement);
  }

  // Whether every shard has at least three replicas, all of them live voters.
  bool AllShardsHealthy() const {
    const ClusterView view = cluster_.View();
    return std::all_of(view.groups().begin(), view.groups().end(), [](const auto& group) {
      return group.is_placement() || (!group.is_changing() && group.live_voter_count() >= 3 &&
                                      group.live_voter_count() == group.replicas.size());
    });
  }

  void CheckReplicaCounts() const {
    const ClusterView view = cluster_.View();
    const auto usable =
        std::count_if(view.nodes().begin(), view.nodes().end(), AcceptsShardReplicas);
    for (const ClusterView::Group& group : view.groups()) {
      EXPECT_FALSE(group.is_changing());
      if (group.is_placement()) continue;
      const size_t achievable_size =
          AchievableReplicaCount(group.target_size, static_cast<size_t>(usable));
      EXPECT_GE(group.replicas.size(), achievable_size) << group.group.value();
      EXPECT_LE(group.replicas.size(), group.target_size);
      EXPECT_EQ(group.live_voter_count(), group.replicas.size());
      EXPECT_TRUE(group.leader.has_value());
    }
  }

  void CheckBalance() const {
    if (zone_count_ > 0) return;  // spreading across zones takes priority over balance
    const ClusterView view = cluster_.View();
    size_t max_count = 0;
    size_t min_count = SIZE_MAX;
    for (const ClusterView::Node& node : view.nodes()) {
      if (!AcceptsShardReplicas(node)) {
        EXPECT_EQ(node.leader_count, 0u);
        continue;
      }
      max_count = std::max(max_count, node.replica_count);
      min_count = std::min(min_count, node.replica_count);
    }
    EXPECT_LE(max_count, min_count + 1 + min_count / 10 + 1);
  }

  Random random_;
  SimulatedCluster cluster_;
  uint64_t zone_count_ = 0;
  std::vector<NodeId> workers_;
  std::set<NodeId> down_;
};

TEST(SchedulerSimulationTest, ConvergesWithoutSafetyViolations) {
  for (uint64_t seed = 1; seed <= 25; ++seed) {
    RandomScenario scenario(seed);
    scenario.Run(40);
    if (!::testing::Test::HasFailure()) scenario.HealAndCheck();
    ASSERT_FALSE(::testing::Test::HasFailure()) << "seed " << seed;
  }
}

}  // namespace
}  // namespace vectron::placement
