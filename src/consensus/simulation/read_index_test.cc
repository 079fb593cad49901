#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <vector>

#include "consensus/testing/sim_fixture.h"

// Simulation tests of ReadIndex (ADR 68). They check how many round trips a linearizable read
// needs, and that a stale leader cannot serve one.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using testing::kGroup;
using testing::SimCluster;

class ReadIndexTest : public testing::SimTest {
 protected:
  using PendingRead = std::shared_ptr<std::optional<StatusOr<LogIndex>>>;

  // Starts a read and lets the node handle it, without advancing the clock.
  static PendingRead StartRead(SimCluster* cluster, int node, GroupId group) {
    const auto read = std::make_shared<PendingRead::element_type>();
    cluster->host(node).ReadIndex(group, kNoDeadline,
                                  [read](StatusOr<LogIndex> index) { *read = std::move(index); });
    while (cluster->host(node).Poll()) {
    }
    return read;
  }

  static bool Succeeded(const PendingRead& read) { return read->has_value() && (*read)->ok(); }

  // Partitions the leader and `follower` from the other nodes, which elect a new leader and commit
  // a write. The old leader and `follower` are paused meanwhile, so they stay in the old term.
  static void MakeLeaderStale(SimCluster* cluster, int leader, int follower) {
    for (const int inside : {leader, follower}) {
      cluster->SetPaused(inside, true);
      for (const int outside : cluster->Nodes()) {
        if (outside == leader || outside == follower) continue;
        cluster->network().SetLinkCut(NodeId(inside), NodeId(outside), true);
        cluster->network().SetLinkCut(NodeId(outside), NodeId(inside), true);
      }
    }
    ASSERT_TRUE(cluster->RunUntil([&] { return cluster->LeaderOf(kGroup) != leader; }));
    ASSERT_TRUE(cluster->Write(kGroup, "new term").has_value());
    for (const int inside : {leader, follower}) cluster->SetPaused(inside, false);
    cluster->Run(milliseconds(10));
    ASSERT_TRUE(cluster->host(leader).GetStatus(kGroup)->is_leader);
    ASSERT_TRUE(cluster->host(follower).GetStatus(kGroup)->leader.has_value());
  }
};

TEST_F(ReadIndexTest, FollowerReadInThreeNodeGroupNeedsOneRoundTrip) {
  SimCluster cluster(Nodes(3));
  const auto written = cluster.Write(kGroup, "a");
  ASSERT_TRUE(written.has_value());
  cluster.Run(milliseconds(100));
  const PendingRead read = StartRead(&cluster, cluster.LeaderOf(kGroup) % 3 + 1, kGroup);
  cluster.Run(milliseconds(2));
  ASSERT_TRUE(Succeeded(read));
  EXPECT_GE((*read)->value(), written->index);
}

TEST_F(ReadIndexTest, ReadsArrivingDuringABatchShareTheNextBatch) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(100));
  const int follower = cluster.LeaderOf(kGroup) % 3 + 1;
  const uint64_t before = cluster.network().message_count();
  const PendingRead first = StartRead(&cluster, follower, kGroup);
  std::vector<PendingRead> later;
  for (int i = 0; i < 50; ++i) later.push_back(StartRead(&cluster, follower, kGroup));
  EXPECT_EQ(cluster.network().message_count(), before + 1);
  cluster.Run(milliseconds(2));
  EXPECT_TRUE(Succeeded(first));
  // The later reads must not reuse the first read's index. They started after it was requested, so
  // it could miss a write that they must see.
  for (const PendingRead& read : later) EXPECT_FALSE(read->has_value());
  cluster.Run(milliseconds(2));
  for (const PendingRead& read : later) EXPECT_TRUE(Succeeded(read));
}

TEST_F(ReadIndexTest, HungLeaderDoesNotBlockReadsOfOtherGroups) {
  SimCluster::Options options = Nodes(3);
  options.group_count = 2;
  SimCluster cluster(options);
  const GroupId other_group = SimCluster::Group(1);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  ASSERT_TRUE(cluster.Write(other_group, "a").has_value());
  const int hung = cluster.LeaderOf(kGroup);
  const int healthy = hung % 3 + 1;
  const int reader = healthy % 3 + 1;
  cluster.host(cluster.LeaderOf(other_group)).TransferLeadership(other_group, ReplicaId(healthy));
  cluster.Run(milliseconds(100));
  ASSERT_EQ(cluster.LeaderOf(other_group), healthy);
  cluster.SetPaused(hung, true);
  const PendingRead blocked = StartRead(&cluster, reader, kGroup);
  const PendingRead read = StartRead(&cluster, reader, other_group);
  cluster.Run(milliseconds(5));
  EXPECT_TRUE(Succeeded(read));
  EXPECT_FALSE(blocked->has_value());
}

TEST_F(ReadIndexTest, StaleLeaderAndOneFollowerServeNoReadsInFiveNodeGroup) {
  SimCluster cluster(Nodes(5));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(100));
  const int leader = cluster.LeaderOf(kGroup);
  const int follower = leader % 5 + 1;
  ASSERT_NO_FATAL_FAILURE(MakeLeaderStale(&cluster, leader, follower));
  const PendingRead on_leader = StartRead(&cluster, leader, kGroup);
  EXPECT_FALSE(cluster.Read(follower, kGroup).has_value());
  EXPECT_FALSE(Succeeded(on_leader));
}

TEST_F(ReadIndexTest, StaleLeaderAndItsLearnerServeNoReads) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  cluster.StartJoiningReplica(4, kGroup);
  std::vector<Member> members = cluster.host(leader).GetStatus(kGroup)->members;
  members.push_back({ReplicaId(4), NodeId(4), /*learner=*/true});
  cluster.host(leader).ChangeMembers(kGroup, {members, {}}, kNoDeadline,
                                     [](const StatusOr<LogIndex>&) {});
  cluster.Run(milliseconds(300));
  ASSERT_TRUE(cluster.Read(4, kGroup).has_value());
  ASSERT_NO_FATAL_FAILURE(MakeLeaderStale(&cluster, leader, 4));
  EXPECT_FALSE(cluster.Read(4, kGroup).has_value());
}

}  // namespace
}  // namespace vectron::consensus
