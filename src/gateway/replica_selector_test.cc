#include "gateway/replica_selector.h"

#include <gtest/gtest.h>

#include <map>
#include <vector>

namespace vectron::gateway {
namespace {

class ReplicaSelectorTest : public ::testing::Test {
 protected:
  static constexpr int kReadCount = 3000;
  static constexpr Duration kFast = ReplicaSelector::kBusyLatency / 10;
  static constexpr Duration kSlow = ReplicaSelector::kBusyLatency * 5;

  static std::vector<cluster::ShardReplica> ReplicasOn(const std::vector<uint64_t>& nodes) {
    std::vector<cluster::ShardReplica> replicas(nodes.size());
    for (size_t i = 0; i < nodes.size(); ++i) replicas[i].node = NodeId(nodes[i]);
    return replicas;
  }

  // Simulates a read every millisecond and returns the fraction of the reads that each node got. A
  // node that is not in `latencies` never responds. Node 1 is the local node.
  std::map<uint64_t, double> Shares(const std::vector<cluster::ShardReplica>& replicas,
                                    const std::map<uint64_t, Duration>& latencies) {
    std::map<uint64_t, double> shares;
    for (int i = 0; i < kReadCount; ++i) {
      now_ += std::chrono::milliseconds(1);
      const NodeId node =
          replicas[selector_.Choose({.replicas = replicas}, selector_.NewRankingSeed(), now_)].node;
      shares[node.value()] += 1.0 / kReadCount;
      const auto latency = latencies.find(node.value());
      if (latency != latencies.end()) selector_.RecordLatency(node, now_ - latency->second, now_);
    }
    return shares;
  }

  ReplicaSelector selector_{NodeId(1), /*seed=*/7};
  TimePoint now_ = TimePoint() + std::chrono::hours(1);
};

TEST_F(ReplicaSelectorTest, ReadsAreSpreadOnlyWhileTheLocalNodeIsBusy) {
  const auto replicas = ReplicasOn({2, 1, 3});
  EXPECT_EQ(Shares(replicas, {{1, kFast}, {2, kFast}, {3, kFast}}).size(), 1u);
  auto shares = Shares(replicas, {{1, kSlow}, {2, kFast}, {3, kFast}});
  for (const uint64_t node : {1, 2, 3}) EXPECT_NEAR(shares[node], 1.0 / 3, 0.05);
  EXPECT_GT(Shares(replicas, {{1, kFast}, {2, kFast}, {3, kFast}})[1], 0.97);
}

TEST_F(ReplicaSelectorTest, ReadsStayLocalUntilAnotherNodeIsLessBusy) {
  const auto replicas = ReplicasOn({1, 2, 3});
  EXPECT_GT(Shares(replicas, {{1, kSlow}, {2, kSlow}, {3, kSlow}})[1], 0.97);
  auto shares = Shares(replicas, {{1, kSlow}, {2, kSlow}, {3, kFast}});
  EXPECT_LT(shares[2], 0.02);
  EXPECT_GT(shares[3], 0.25);
}

TEST_F(ReplicaSelectorTest, IndexingReplicaGetsNoReadsWhileAnotherIsIndexed) {
  const cluster::ShardInfo shard{.replicas = ReplicasOn({1, 2, 3})};
  const auto record = [&](uint64_t node, uint64_t count) {
    selector_.RecordBacklog(shard.id, NodeId(node), {.unindexed_vector_count = count}, now_);
  };
  const auto checks = [&](uint64_t node, uint64_t work) {
    return selector_.TakeDueChecks(shard, NodeId(node), work, now_);
  };
  EXPECT_TRUE(checks(1, ReplicaSelector::kExpensiveSearchWork - 1).empty());
  EXPECT_EQ(checks(1, ReplicaSelector::kExpensiveSearchWork), std::vector{NodeId(1)});
  EXPECT_TRUE(checks(1, ReplicaSelector::kExpensiveSearchWork).empty());

  record(1, 100'000);
  EXPECT_FALSE(Shares(shard.replicas, {{1, kFast}, {2, kSlow}, {3, kSlow}}).contains(1));
  EXPECT_EQ(checks(2, 0), std::vector{NodeId(1)}) << "it may have finished";
  for (const uint64_t node : {1, 2, 3}) record(node, 100'000);
  EXPECT_GT(Shares(shard.replicas, {{1, kFast}})[1], 0.99);

  // Reads return when the replica has finished, or nothing is known about it any more.
  for (const uint64_t node : {1, 2, 3}) record(node, 0);
  EXPECT_GT(Shares(shard.replicas, {{1, kFast}})[1], 0.99);
  record(1, 100'000);
  now_ += ReplicaSelector::kBacklogLifetime;
  EXPECT_GT(Shares(shard.replicas, {{1, kFast}})[1], 0.99);
}

TEST_F(ReplicaSelectorTest, UnresponsiveNodeGetsOnlyOccasionalProbeReads) {
  Shares(ReplicasOn({1, 2, 3}), {{1, kSlow}, {2, kFast}, {3, kFast}});
  EXPECT_LT(Shares(ReplicasOn({1, 2, 3}), {{1, kSlow}, {2, kFast}})[3], 0.05);
}

TEST_F(ReplicaSelectorTest, JoiningReplicaIsNotChosen) {
  auto replicas = ReplicasOn({1, 2, 3});
  replicas[0].state = cluster::ReplicaState::kJoining;
  EXPECT_FALSE(Shares(replicas, {{2, kSlow}, {3, kSlow}}).contains(1));
}

TEST_F(ReplicaSelectorTest, OneRequestReadsAllRemoteShardsFromTheSameNode) {
  const auto first = ReplicasOn({2, 3, 4});
  const auto second = ReplicasOn({4, 2, 3});
  for (int i = 0; i < 20; ++i) {
    const uint64_t ranking = selector_.NewRankingSeed();
    EXPECT_EQ(first[selector_.Choose({.replicas = first}, ranking, now_)].node,
              second[selector_.Choose({.replicas = second}, ranking, now_)].node);
  }
  auto shares = Shares(first, {{2, kFast}, {3, kFast}, {4, kFast}});
  for (const uint64_t node : {2, 3, 4}) EXPECT_NEAR(shares[node], 1.0 / 3, 0.05);
}

}  // namespace
}  // namespace vectron::gateway
