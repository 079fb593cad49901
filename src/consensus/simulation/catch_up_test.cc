#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>

#include "consensus/testing/sim_fixture.h"

// Tests followers that need entries no longer in the leader's cache. The simulated log reads are
// slow and run one at a time, so a limit on the catch-up time also limits the number of reads.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::kGroup;
using testing::SimCluster;

// Duration of one log read. It is longer than the heartbeat interval, so heartbeat responses arrive
// while a read is in flight. They must not make the leader read the same entries again.
constexpr milliseconds kReadLatency{120};

class CatchUpTest : public testing::SimTest {
 protected:
  // Makes node 3 miss `count` writes per group. Each write is so large that it needs its own append
  // message. Then restarts the other nodes to empty their entry caches.
  static void MakeFollowerLag(SimCluster* cluster, int group_count, int count,
                              Duration read_latency) {
    const std::string large(1'300'000, 'x');
    for (int group = 0; group < group_count; ++group) {
      ASSERT_TRUE(cluster->Write(SimCluster::Group(group), "a").has_value());
    }
    cluster->Crash(3);
    for (int i = 0; i < count * group_count; ++i) {
      const GroupId group = SimCluster::Group(i % group_count);
      ASSERT_TRUE(cluster->Write(group, fmt::format("{} {}", i, large)).has_value());
    }
    for (const int node : {1, 2}) cluster->Crash(node);
    for (const int node : {1, 2}) {
      cluster->Restart(node);
      cluster->SetLatencies(node, {.reads = read_latency});
    }
    ASSERT_TRUE(cluster->RunUntil([&] { return cluster->AllHaveLeaders(); }));
    cluster->Run(seconds(1));
  }
};

TEST_F(CatchUpTest, EachLogBlockIsReadOnce) {
  SimCluster cluster(Nodes(3));
  ASSERT_NO_FATAL_FAILURE(MakeFollowerLag(&cluster, 1, 30, kReadLatency));
  cluster.Restart(3);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 31); }, 35 * kReadLatency));
  EXPECT_EQ(cluster.machine(3, kGroup).restore_count(), 0);
}

TEST_F(CatchUpTest, ManyGroupsCatchUpConcurrently) {
  constexpr int kGroups = 6;
  SimCluster::Options options = Nodes(3);
  options.group_count = kGroups;
  SimCluster cluster(options);
  ASSERT_NO_FATAL_FAILURE(MakeFollowerLag(&cluster, kGroups, 8, kReadLatency));
  cluster.Restart(3);
  const auto all_converged = [&] {
    for (int group = 0; group < kGroups; ++group) {
      if (!cluster.Converged(SimCluster::Group(group), 9)) return false;
    }
    return true;
  };
  EXPECT_TRUE(cluster.RunUntil(all_converged, kGroups * 10 * kReadLatency));
}

// A node that lost its disk rejoins as a new replica and receives the log from the start.
TEST_F(CatchUpTest, NewReplicaIsSentTheWholeLog) {
  SimCluster cluster(Nodes(3));
  ASSERT_NO_FATAL_FAILURE(MakeFollowerLag(&cluster, 1, 20, kReadLatency));
  cluster.StartJoiningReplica(4, kGroup);
  const std::vector<Member> members = {{ReplicaId(1), NodeId(1), false},
                                       {ReplicaId(2), NodeId(2), false},
                                       {ReplicaId(4), NodeId(4), true}};
  cluster.host(cluster.LeaderOf(kGroup))
      .ChangeMembers(kGroup, {members, {}}, kNoDeadline, [](const StatusOr<LogIndex>&) {});
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 21); }, 27 * kReadLatency));
  EXPECT_EQ(cluster.machine(4, kGroup).restore_count(), 0);
}

TEST_F(CatchUpTest, LostEntriesAreResent) {
  SimCluster cluster(Nodes(3));
  ASSERT_NO_FATAL_FAILURE(MakeFollowerLag(&cluster, 1, 30, milliseconds(20)));
  cluster.network().SetLoss(20);
  cluster.Restart(3);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 31); }));
}

}  // namespace
}  // namespace vectron::consensus
