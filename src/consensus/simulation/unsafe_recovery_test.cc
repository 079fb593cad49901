#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "consensus/testing/sim_fixture.h"

// Simulation tests of unsafe recovery after a permanent loss of quorum.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::kGroup;
using testing::SimCluster;

constexpr ReplicaId kRecoveredReplica{10};

class UnsafeRecoveryTest : public testing::SimTest {
 protected:
  // Waits until `node` is a leader and proposes `command` on it. The caller picks the node because
  // there can be two leaders: the recovered replica, and one elected by the old members.
  static bool WriteOnNode(SimCluster* cluster, int node, const std::string& command) {
    std::optional<StatusOr<ProposalResult>> response;
    const auto is_leader = [&] { return cluster->host(node).GetStatus(kGroup)->is_leader; };
    if (!cluster->RunUntil(is_leader)) return false;
    cluster->host(node).Propose(
        kGroup, {{}, command}, cluster->clock().Now() + seconds(2),
        [&](StatusOr<ProposalResult> result) { response = std::move(result); });
    cluster->RunUntil([&] { return response.has_value(); });
    return response.has_value() && response->ok();
  }

  static Status ChangeMembersOnNode(SimCluster* cluster, int node, std::vector<Member> members) {
    std::optional<StatusOr<LogIndex>> response;
    cluster->host(node).ChangeMembers(
        kGroup, {std::move(members)}, cluster->clock().Now() + seconds(5),
        [&](StatusOr<LogIndex> result) { response = std::move(result); });
    cluster->RunUntil([&] { return response.has_value(); });
    return response->status();
  }
};

TEST_F(UnsafeRecoveryTest, SurvivorRecoversAloneAndAddsMembers) {
  SimCluster cluster(Nodes(3));
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{}", i)).has_value());
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 20); }));
  cluster.Crash(2);
  cluster.Crash(3);
  cluster.Run(seconds(2));
  EXPECT_FALSE(cluster.host(1).GetStatus(kGroup)->is_leader);

  cluster.UnsafeRecover(1, kGroup, kRecoveredReplica);
  ASSERT_TRUE(WriteOnNode(&cluster, 1, "alone"));
  EXPECT_EQ(cluster.machine(1, kGroup).command_count(), 21u);
  EXPECT_THAT(cluster.host(1).GetStatus(kGroup)->members,
              ::testing::ElementsAre(Member{kRecoveredReplica, NodeId(1), false}));
  // Recovery is durable and is not repeated after a restart.
  cluster.Crash(1);
  cluster.Restart(1);
  ASSERT_TRUE(WriteOnNode(&cluster, 1, "after a restart"));

  // Replicas that join by replaying the log reach the same membership as the recovered replica.
  cluster.StartJoiningReplica(4, kGroup);
  cluster.StartJoiningReplica(5, kGroup);
  const Member recovered{kRecoveredReplica, NodeId(1), false};
  ASSERT_EQ(ChangeMembersOnNode(
                &cluster, 1,
                {recovered, {ReplicaId(4), NodeId(4), true}, {ReplicaId(5), NodeId(5), true}}),
            OkStatus());
  ASSERT_EQ(ChangeMembersOnNode(&cluster, 1,
                                {recovered, {ReplicaId(4), NodeId(4)}, {ReplicaId(5), NodeId(5)}}),
            OkStatus());
  ASSERT_TRUE(WriteOnNode(&cluster, 1, "three again"));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 23); }));
  for (const int node : {4, 5}) {
    EXPECT_EQ(cluster.host(node).GetStatus(kGroup)->members,
              cluster.host(1).GetStatus(kGroup)->members);
  }
  cluster.Crash(1);
  EXPECT_TRUE(cluster.Write(kGroup, "after the recovered replica crashed").has_value());
}

// Two replicas that were presumed lost restart after the recovery. They form a quorum of the old
// membership and elect their own leader.
TEST_F(UnsafeRecoveryTest, ReturningOldMembersDoNotAffectRecoveredGroup) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 1); }));
  cluster.Crash(2);
  cluster.Crash(3);
  cluster.UnsafeRecover(1, kGroup, kRecoveredReplica);
  ASSERT_TRUE(WriteOnNode(&cluster, 1, "b"));
  cluster.network().Isolate(NodeId(1), true);
  cluster.Restart(2);
  cluster.Restart(3);
  const auto is_leader = [&](int node) { return cluster.host(node).GetStatus(kGroup)->is_leader; };
  // Restarted members hibernate: they start no election until they get a request.
  cluster.host(2).ReadIndex(kGroup, cluster.clock().Now() + seconds(1),
                            [](const StatusOr<LogIndex>&) {});
  ASSERT_TRUE(cluster.RunUntil([&] { return is_leader(2) || is_leader(3); }));
  ASSERT_TRUE(WriteOnNode(&cluster, is_leader(2) ? 2 : 3, "written to the old group"));
  const Term term = cluster.host(1).GetStatus(kGroup)->term;
  cluster.network().Isolate(NodeId(1), false);
  cluster.Run(seconds(5));
  EXPECT_TRUE(is_leader(1));
  EXPECT_EQ(cluster.host(1).GetStatus(kGroup)->term, term);
  ASSERT_TRUE(WriteOnNode(&cluster, 1, "c"));
  EXPECT_EQ(cluster.machine(1, kGroup).command_count(), 3u);
  // Once an old replica is destroyed, its node can host a replica of the recovered group.
  cluster.Destroy(2, kGroup);
  cluster.StartJoiningReplica(2, kGroup, ReplicaId(12));
  const Member recovered{kRecoveredReplica, NodeId(1), false};
  ASSERT_EQ(ChangeMembersOnNode(&cluster, 1, {recovered, {ReplicaId(12), NodeId(2), true}}),
            OkStatus());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.machine(2, kGroup).command_count() == 3; }));
  EXPECT_EQ(cluster.machine(2, kGroup).hash(), cluster.machine(1, kGroup).hash());
}

// Recovery keeps entries that are not known to be committed, because they may have been
// acknowledged. If one of them is a membership change, the recovered membership must override it.
TEST_F(UnsafeRecoveryTest, RecoverySupersedesPendingMembershipChange) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.StartJoiningReplica(4, kGroup);
  cluster.StartJoiningReplica(5, kGroup);
  const int leader = cluster.LeaderOf(kGroup);
  const auto member = [](uint64_t id, bool learner) {
    return Member{ReplicaId(id), NodeId(id), learner};
  };
  ASSERT_EQ(ChangeMembersOnNode(&cluster, leader,
                                {member(1, false), member(2, false), member(3, false),
                                 member(4, true), member(5, true)}),
            OkStatus());
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 1); }));
  // The change reaches only the leader's log.
  for (int node = 1; node <= 5; ++node) {
    if (node != leader) cluster.Crash(node);
  }
  const auto ignore = [](const StatusOr<LogIndex>&) {};
  const uint64_t self = static_cast<uint64_t>(leader);
  cluster.host(leader).ChangeMembers(kGroup,
                                     {{member(self, false), member(4, false), member(5, false)}},
                                     cluster.clock().Now() + seconds(1), ignore);
  cluster.Run(seconds(3));
  cluster.UnsafeRecover(leader, kGroup, kRecoveredReplica);
  ASSERT_TRUE(WriteOnNode(&cluster, leader, "b"));
  EXPECT_THAT(cluster.host(leader).GetStatus(kGroup)->members,
              ::testing::ElementsAre(Member{kRecoveredReplica, NodeId(self), false}));
  cluster.StartJoiningReplica(6, kGroup);
  ASSERT_EQ(
      ChangeMembersOnNode(&cluster, leader, {{kRecoveredReplica, NodeId(self)}, member(6, true)}),
      OkStatus());
  ASSERT_EQ(
      ChangeMembersOnNode(&cluster, leader, {{kRecoveredReplica, NodeId(self)}, member(6, false)}),
      OkStatus());
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.machine(6, kGroup).command_count() == 2; }));
}

}  // namespace
}  // namespace vectron::consensus
