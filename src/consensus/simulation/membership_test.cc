#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "consensus/testing/sim_fixture.h"

// Simulation tests of membership changes.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::kGroup;
using testing::SimCluster;

class MembershipTest : public testing::SimTest {};

Member MemberOf(uint64_t id, bool learner = false) { return {ReplicaId(id), NodeId(id), learner}; }

StatusOr<LogIndex> ChangeMembers(SimCluster* cluster, std::vector<Member> members) {
  std::optional<StatusOr<LogIndex>> response;
  for (int attempt = 0; attempt < 5; ++attempt) {
    response.reset();
    cluster->RunUntil([&] { return cluster->LeaderOf(kGroup) != 0; });
    cluster->host(cluster->LeaderOf(kGroup))
        .ChangeMembers(kGroup, {members}, cluster->clock().Now() + seconds(5),
                       [&](StatusOr<LogIndex> result) { response = std::move(result); });
    cluster->RunUntil([&] { return response.has_value(); });
    // Retry on kNotLeader. A leader that is asked to remove itself transfers leadership instead, so
    // the change must be sent again to the new leader.
    if (ReasonOf(response->status()) != Reason::kNotLeader) return *response;
    cluster->Run(milliseconds(200));
  }
  return *response;
}

TEST_F(MembershipTest, GroupGrowsFromOneVoterToThree) {
  SimCluster cluster(Nodes(1));
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{}", i)).has_value());
  }
  EXPECT_TRUE(cluster.host(1).TryReadIndex(kGroup).has_value());
  cluster.StartJoiningReplica(2, kGroup);
  cluster.StartJoiningReplica(3, kGroup);
  auto changed = ChangeMembers(&cluster, {MemberOf(1), MemberOf(2, true), MemberOf(3, true)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 10); }));
  // TryReadIndex returns the leader's applied index, so it works only in a single-member group. A
  // learner may serve an entry before the leader applies it, which would make that index stale.
  EXPECT_FALSE(cluster.host(1).TryReadIndex(kGroup).has_value());
  changed = ChangeMembers(&cluster, {MemberOf(1), MemberOf(2), MemberOf(3)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_FALSE(cluster.host(1).TryReadIndex(kGroup).has_value());
  EXPECT_THAT(cluster.host(2).GetStatus(kGroup)->members, ::testing::SizeIs(3));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Crash(1);
  ASSERT_TRUE(cluster.Write(kGroup, "c").has_value());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 12); }));
}

TEST_F(MembershipTest, ChangeIsRejectedIfNewQuorumNeedsDeadReplica) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int dead = leader % 3 + 1;
  cluster.Crash(dead);
  cluster.Run(milliseconds(500));
  for (const auto& members :
       {std::vector{MemberOf(leader), MemberOf(dead)}, std::vector{MemberOf(dead)}}) {
    EXPECT_EQ(ReasonOf(ChangeMembers(&cluster, members).status()), Reason::kUnavailable);
    EXPECT_TRUE(cluster.Write(kGroup, "b").has_value());
  }
}

TEST_F(MembershipTest, MemberAddedAfterSnapshotGetsNewerSnapshot) {
  SimCluster::Options options = Nodes(3);
  options.host.flush_threshold_bytes = 1 << 20;
  options.host.log_segment_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.Crash(slow);
  const std::string large(100 << 10, 'x');
  for (int i = 0; i < 60; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{} {}", i, large)).has_value());
    cluster.Run(milliseconds(50));
  }
  cluster.Restart(slow);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 61); }));
  ASSERT_EQ(cluster.network().snapshot_count(), 1u);
  cluster.StartJoiningReplica(4, kGroup);
  const auto changed =
      ChangeMembers(&cluster, {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 61); }, seconds(1)));
  EXPECT_EQ(cluster.network().snapshot_count(), 2u);
}

TEST_F(MembershipTest, AllMembersIncludingLeaderAreReplaced) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  for (uint64_t id = 4; id <= 6; ++id) cluster.StartJoiningReplica(static_cast<int>(id), kGroup);
  const std::vector<std::vector<Member>> steps = {
      {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true), MemberOf(5, true),
       MemberOf(6, true)},
      {MemberOf(3), MemberOf(4), MemberOf(5), MemberOf(6)},
      {MemberOf(4), MemberOf(5), MemberOf(6)}};
  for (const auto& members : steps) {
    const auto changed = ChangeMembers(&cluster, members);
    ASSERT_TRUE(changed.ok()) << changed.status();
    ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  }
  const int leader = cluster.LeaderOf(kGroup);
  EXPECT_GE(leader, 4);
  EXPECT_EQ(cluster.host(leader).GetStatus(kGroup)->members.size(), 3u);
  for (int node = 1; node <= 3; ++node) cluster.Crash(node);
  ASSERT_TRUE(cluster.Write(kGroup, "c").has_value());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 5); }));
}

TEST_F(MembershipTest, LeaderBeingRemovedTransfersLeadershipToLiveReplica) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.StartJoiningReplica(4, kGroup);
  auto changed =
      ChangeMembers(&cluster, {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 1); }));
  ASSERT_EQ(cluster.LeaderOf(kGroup), 1);
  // Replica 3 crashes with a fully up-to-date log. The leader must not transfer leadership to it.
  cluster.Crash(3);
  changed = ChangeMembers(&cluster, {MemberOf(2), MemberOf(3), MemberOf(4)});
  EXPECT_TRUE(changed.ok()) << changed.status();
  EXPECT_TRUE(cluster.Write(kGroup, "b").has_value());
}

TEST_F(MembershipTest, RemovedReplicaLearnsOfRemovalAndHibernates) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int removed = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.Crash(removed);
  std::vector<Member> members;
  for (int node = 1; node <= 3; ++node) {
    if (node != removed) members.push_back(MemberOf(static_cast<uint64_t>(node)));
  }
  ASSERT_TRUE(ChangeMembers(&cluster, members).ok());
  cluster.Run(seconds(5));
  cluster.Restart(removed);
  EXPECT_FALSE(cluster.host(removed).GetStatus(kGroup)->is_removed);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.host(removed).GetStatus(kGroup)->is_removed; },
                               seconds(1)));
  cluster.Run(seconds(5));
  const uint64_t before = cluster.network().message_count();
  cluster.Run(seconds(20));
  EXPECT_EQ(cluster.network().message_count(), before);
  for (const Member& member : members) {
    EXPECT_FALSE(cluster.host(static_cast<int>(member.node.value())).GetStatus(kGroup)->is_removed);
  }
}

TEST_F(MembershipTest, ChangeBasedOnStaleMembershipIsRejected) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const LogIndex before = cluster.host(leader).GetStatus(kGroup)->membership_index;
  const std::vector<Member> members = {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)};
  ASSERT_TRUE(ChangeMembers(&cluster, members).ok());
  std::optional<StatusOr<LogIndex>> response;
  const auto propose_change = [&](LogIndex expected_membership_index) {
    response.reset();
    cluster.host(leader).ChangeMembers(
        kGroup, {{MemberOf(1), MemberOf(2), MemberOf(3)}, expected_membership_index}, kNoDeadline,
        [&](StatusOr<LogIndex> result) { response = std::move(result); });
    cluster.RunUntil([&] { return response.has_value(); });
    return ReasonOf(response->status());
  };
  EXPECT_EQ(propose_change(before), Reason::kStaleEpoch);
  EXPECT_EQ(propose_change(cluster.host(leader).GetStatus(kGroup)->membership_index),
            Reason::kNone);
}

TEST_F(MembershipTest, NewVoterMustBeCaughtUpLearner) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  EXPECT_EQ(ReasonOf(ChangeMembers(&cluster, {MemberOf(1), MemberOf(2)}).status()),
            Reason::kInvalidArgument);
  // A lagging learner cannot become a voter either. It would be part of every quorum here, so
  // writes would stall until it caught up.
  ASSERT_TRUE(ChangeMembers(&cluster, {MemberOf(1), MemberOf(2, true)}).ok());
  EXPECT_EQ(ReasonOf(ChangeMembers(&cluster, {MemberOf(1), MemberOf(2)}).status()),
            Reason::kUnavailable);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.StartJoiningReplica(2, kGroup);
  EXPECT_TRUE(ChangeMembers(&cluster, {MemberOf(1), MemberOf(2)}).ok());
}

TEST_F(MembershipTest, MembershipSurvivesCrashes) {
  SimCluster::Options options = Nodes(3);
  options.host.flush_threshold_bytes = 1 << 20;
  options.host.log_segment_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.StartJoiningReplica(4, kGroup);
  const auto changed =
      ChangeMembers(&cluster, {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  for (int node = 1; node <= 3; ++node) {
    // Crash after the state machine has flushed its applied index, which covers the change, but
    // before the log store has saved the resulting membership.
    cluster.machine(node, kGroup).RequestFlush();
    cluster.Crash(node);
  }
  for (int node = 1; node <= 3; ++node) cluster.Restart(node);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }));
  EXPECT_EQ(cluster.host(1).GetStatus(kGroup)->members.size(), 4u);
  // The membership also survives truncation of the change's entry.
  for (int i = 0; i < 60; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{} {}", i, std::string(100 << 10, 'x'))));
    cluster.Run(milliseconds(50));
  }
  for (int node = 1; node <= 3; ++node) {
    ASSERT_GT(cluster.host(node).GetStatus(kGroup)->first_index, changed.value());
    cluster.Crash(node);
    cluster.Restart(node);
    EXPECT_EQ(cluster.host(node).GetStatus(kGroup)->members.size(), 4u);
  }
}

TEST_F(MembershipTest, OverwrittenMembershipChangeIsReportedAsNotApplied) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const NodeId node(static_cast<uint64_t>(leader));
  cluster.network().Isolate(node, true);
  cluster.host(leader).Propose(kGroup, {{}, "lost"}, kNoDeadline, [](StatusOr<ProposalResult>) {});
  cluster.Run(milliseconds(1));
  std::optional<StatusOr<LogIndex>> response;
  cluster.host(leader).ChangeMembers(
      kGroup, {{MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)}}, kNoDeadline,
      [&](StatusOr<LogIndex> result) { response = std::move(result); });
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != leader; }));
  // The new leader's first entry overwrites the entry "lost". The change below then overwrites the
  // old leader's membership change.
  const auto changed =
      ChangeMembers(&cluster, {MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(5, true)});
  ASSERT_TRUE(changed.ok()) << changed.status();
  ASSERT_FALSE(response.has_value());
  cluster.network().Isolate(node, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return response.has_value(); }));
  EXPECT_EQ(ReasonOf(response->status()), Reason::kUnavailable) << response->status();
  EXPECT_THAT(cluster.host(leader).GetStatus(kGroup)->members,
              ::testing::Contains(MemberOf(5, true)));
}

TEST_F(MembershipTest, MembershipChangeCoveredBySnapshotHasUnknownOutcome) {
  SimCluster::Options options = Nodes(3);
  options.host.flush_threshold_bytes = 1 << 20;
  options.host.log_segment_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(100));
  const int leader = cluster.LeaderOf(kGroup);
  const NodeId node(static_cast<uint64_t>(leader));
  std::optional<StatusOr<LogIndex>> response;
  cluster.host(leader).ChangeMembers(
      kGroup, {{MemberOf(1), MemberOf(2), MemberOf(3), MemberOf(4, true)}},
      cluster.clock().Now() + seconds(60),
      [&](StatusOr<LogIndex> result) { response = std::move(result); });
  // The followers receive the entry, but their acknowledgments do not reach the leader.
  cluster.Run(milliseconds(2));
  cluster.network().Isolate(node, true);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != leader; }));
  const std::string large(100 << 10, 'x');
  for (int i = 0; i < 60; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{} {}", i, large)).has_value());
    cluster.Run(milliseconds(50));
  }
  cluster.network().Isolate(node, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 61); }));
  ASSERT_EQ(cluster.machine(leader, kGroup).restore_count(), 1);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  ASSERT_TRUE(cluster.RunUntil([&] { return response.has_value(); }));
  EXPECT_EQ(cluster.host(leader).GetStatus(kGroup)->members.size(), 4u);
  EXPECT_EQ(ReasonOf(response->status()), Reason::kOutcomeUnknown) << response->status();
}

}  // namespace
}  // namespace vectron::consensus
