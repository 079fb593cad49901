#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "consensus/testing/sim_fixture.h"

// Simulation tests with slow disks and state machines, and crashes in the middle of their work.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::kGroup;
using testing::SimCluster;

class InterruptionTest : public testing::SimTest {
 protected:
  // Uses small logs, so that the leader soon truncates entries that an unreachable follower needs.
  static SimCluster::Options Nodes(int count) {
    SimCluster::Options options = SimTest::Nodes(count);
    options.host.flush_threshold_bytes = 1 << 20;
    options.host.log_segment_bytes = 1 << 20;
    return options;
  }
};

std::string LargeCommand(int i) { return fmt::format("{} {}", i, std::string(100 << 10, 'x')); }

LogIndex FirstIndex(SimCluster* cluster, int node) {
  return cluster->host(node).GetStatus(kGroup)->first_index;
}

// Proposes a write and ignores the result.
void Propose(SimCluster* cluster, int node, const std::string& command) {
  cluster->host(node).Propose(kGroup, {{}, command}, kNoDeadline, [](StatusOr<ProposalResult>) {});
}

// Writes until the leader has truncated the entry after `index`, so that a follower whose log ends
// at `index` needs a snapshot.
bool WriteUntilTruncatedPast(SimCluster* cluster, LogIndex index) {
  for (int i = 0; i < 200; ++i) {
    if (!cluster->Write(kGroup, LargeCommand(i)).has_value()) return false;
    cluster->Run(milliseconds(50));
    const int leader = cluster->LeaderOf(kGroup);
    if (leader != 0 && FirstIndex(cluster, leader) > Next(index)) return true;
  }
  return false;
}

bool RunUntilAllCaughtUp(SimCluster* cluster) {
  return cluster->RunUntil([&] {
    const int leader = cluster->LeaderOf(kGroup);
    return leader != 0 &&
           cluster->Converged(kGroup, cluster->machine(leader, kGroup).command_count());
  });
}

std::vector<Member> Members(const std::vector<uint64_t>& voters,
                            const std::vector<uint64_t>& learners) {
  std::vector<Member> members;
  for (const uint64_t id : voters) members.push_back({ReplicaId(id), NodeId(id), false});
  for (const uint64_t id : learners) members.push_back({ReplicaId(id), NodeId(id), true});
  return members;
}

// `members` must include the current leader.
Status SetMembers(SimCluster* cluster, std::vector<Member> members) {
  std::optional<StatusOr<LogIndex>> response;
  cluster->host(cluster->LeaderOf(kGroup))
      .ChangeMembers(kGroup, {std::move(members)}, cluster->clock().Now() + seconds(5),
                     [&](StatusOr<LogIndex> result) { response = std::move(result); });
  cluster->RunUntil([&] { return response.has_value(); });
  return response->status();
}

TEST_F(InterruptionTest, RestoredSnapshotReplacesLongerUncommittedSuffix) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int old_leader = cluster.LeaderOf(kGroup);
  const NodeId old_node(static_cast<uint64_t>(old_leader));
  cluster.network().Isolate(old_node, true);
  const LogIndex last = cluster.host(old_leader).GetStatus(kGroup)->last_index;
  for (int i = 0; i < 500; ++i) Propose(&cluster, old_leader, fmt::format("lost {}", i));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != old_leader; }));
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.SetLatencies(old_leader, {.apply = SimCluster::kForever});
  cluster.network().Isolate(old_node, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() == 1; }));
  cluster.Run(milliseconds(100));
  // The snapshot is restored, but the log has not recorded that yet.
  cluster.SetLatencies(old_leader, {.log = SimCluster::kForever});
  cluster.Run(milliseconds(10));
  ASSERT_EQ(cluster.machine(old_leader, kGroup).restore_count(), 1);
  const int leader = cluster.LeaderOf(kGroup);
  cluster.Crash(old_leader);
  cluster.SetLatencies(old_leader, {});
  // Crash the current leader, so that the third node takes over. That node has not truncated its
  // log, so it does not send `old_leader` another snapshot.
  cluster.Crash(leader);
  cluster.Restart(old_leader);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Restart(leader);
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
}

TEST_F(InterruptionTest, PowerLossDiscardsUnsyncedWrites) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.SetLatencies(1, {.log = milliseconds(10)});
  const TimePoint start = cluster.clock().Now();
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  EXPECT_EQ(cluster.clock().Now() - start, milliseconds(10));
  Propose(&cluster, 1, "c");
  cluster.Run(milliseconds(5));
  cluster.Crash(1);
  cluster.Restart(1);
  ASSERT_TRUE(cluster.Write(kGroup, "d").has_value());
  EXPECT_EQ(cluster.machine(1, kGroup).CountOf("b"), 1);
  EXPECT_EQ(cluster.machine(1, kGroup).CountOf("c"), 0);
}

TEST_F(InterruptionTest, LearnerReceivesNoEntriesFromUnpersistedTerm) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.StartJoiningReplica(2, kGroup);
  ASSERT_TRUE(SetMembers(&cluster, Members({1}, {2})).ok());
  // This write syncs the log, which also makes the new membership durable.
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }));
  cluster.Crash(1);
  cluster.SetLatencies(1, {.log = SimCluster::kForever});
  cluster.Restart(1);
  Propose(&cluster, 1, "lost");
  cluster.Run(milliseconds(100));
  cluster.Crash(1);
  cluster.SetLatencies(1, {});
  cluster.Restart(1);
  ASSERT_TRUE(cluster.Write(kGroup, "c").has_value());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 3); }));
  EXPECT_EQ(cluster.machine(2, kGroup).CountOf("lost"), 0);
  EXPECT_EQ(cluster.machine(2, kGroup).CountOf("c"), 1);
}

TEST_F(InterruptionTest, WriteIsAcknowledgedAfterApply) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  cluster.SetLatencies(leader, {.apply = milliseconds(70)});
  const TimePoint start = cluster.clock().Now();
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  EXPECT_EQ(cluster.clock().Now() - start, milliseconds(70));
  EXPECT_EQ(cluster.LeaderOf(kGroup), leader);
}

TEST_F(InterruptionTest, VoterRestoringSnapshotSurvivesLeaderCrash) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
  cluster.Restart(slow);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() == 1; }));
  cluster.Run(milliseconds(100));
  const int leader = cluster.LeaderOf(kGroup);
  cluster.Crash(leader);
  cluster.Run(seconds(1));
  EXPECT_TRUE(cluster.host(slow).GetStatus(kGroup)->health.ok())
      << cluster.host(slow).GetStatus(kGroup)->health;
  // The slow node is one of the two remaining voters, so the quorum needs it.
  cluster.SetLatencies(slow, {});
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Restart(leader);
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
}

TEST_F(InterruptionTest, SnapshotIsRestoredAgainAfterACrash) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
  cluster.Restart(slow);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() == 1; }));
  cluster.Run(milliseconds(100));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 0);
  cluster.Crash(slow);
  cluster.SetLatencies(slow, {});
  cluster.Restart(slow);
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 1);
}

TEST_F(InterruptionTest, ResentSnapshotDoesNotInterruptRestore) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
  cluster.network().DropSnapshotResponses(true);
  cluster.Restart(slow);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() >= 3; }));
  cluster.Run(milliseconds(100));
  cluster.network().DropSnapshotResponses(false);
  cluster.SetLatencies(slow, {});
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 1);
}

TEST_F(InterruptionTest, FailingSnapshotsBackOff) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup), slow = leader % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.machine(leader, kGroup).FailSaves(8);
  cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
  cluster.network().DropSnapshotResponses(true);
  cluster.Restart(slow);
  cluster.Run(seconds(5));
  EXPECT_EQ(cluster.network().snapshot_count(), 0u);
  cluster.Run(seconds(30));
  EXPECT_GT(cluster.network().snapshot_count(), 2u);
  EXPECT_LT(cluster.network().snapshot_count(), 12u);
  cluster.network().DropSnapshotResponses(false);
  cluster.SetLatencies(slow, {});
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
}

TEST_F(InterruptionTest, ReelectedLeaderDoesNotRepeatARunningTransfer) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup), slow = leader % 3 + 1, other = slow % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.network().SetSnapshotDelay(seconds(10));
  cluster.Restart(slow);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() == 1; }));
  cluster.network().SetLinkCut(NodeId(other), NodeId(slow), true);  // Or it would send one too.
  for (const auto& [from, to] : {std::pair(leader, other), std::pair(other, leader)}) {
    cluster.host(from).TransferLeadership(kGroup, cluster.ReplicaOn(to, kGroup));
    cluster.Run(seconds(1));
    ASSERT_EQ(cluster.LeaderOf(kGroup), to);
  }
  EXPECT_EQ(cluster.network().snapshot_count(), 1u);
  cluster.network().SetSnapshotDelay({});
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
}

// The log exceeds its size limit while the state machine is blocked. Flushing the state machine
// frees no log space at that point, because it has not applied the new entries.
TEST_F(InterruptionTest, LogIsTruncatedOnceSlowStateMachineCatchesUp) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.SetLatencies(1, {.apply = SimCluster::kForever});
  for (int i = 0; i < 40; ++i) Propose(&cluster, 1, LargeCommand(i));
  cluster.Run(seconds(3));
  EXPECT_GT(cluster.host(1).log().disk_bytes(), 3u << 20);
  cluster.SetLatencies(1, {});
  cluster.Run(seconds(3));
  EXPECT_LT(cluster.host(1).log().disk_bytes(), 2u << 20);
}

// A node can crash after its log has recorded a new membership but before it has recorded the
// commit index that covers the change. The restarted node must treat the change as committed. In
// this test it could not commit the change again, because the new quorum includes a follower that
// is still waiting for a snapshot.
TEST_F(InterruptionTest, MembershipChangeStaysCommittedAfterCrash) {
  SimCluster::Options options = Nodes(3);
  options.group_count = 2;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int slow = leader % 3 + 1;
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  cluster.Crash(slow);
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  const auto id = [](int node) { return static_cast<uint64_t>(node); };
  // The follower is reachable during the change but receives no snapshot.
  cluster.SetLatencies(leader, {.snapshots = SimCluster::kForever});
  cluster.Restart(slow);
  ASSERT_TRUE(SetMembers(&cluster, Members({id(leader), id(slow)}, {})).ok());
  ASSERT_EQ(cluster.machine(slow, kGroup).restore_count(), 0);
  cluster.Crash(slow);
  cluster.SetLatencies(leader, {});
  // The groups share one log, so a write to the other group makes kGroup's new membership durable.
  ASSERT_TRUE(cluster.Write(SimCluster::Group(1), "b").has_value());
  cluster.Crash(leader);
  cluster.Restart(leader);
  EXPECT_EQ(cluster.host(leader).GetStatus(kGroup)->members.size(), 2u);
  cluster.Restart(slow);
  EXPECT_TRUE(cluster.Write(kGroup, "c").has_value());
}

TEST_F(InterruptionTest, OlderChangesDoNotOverwriteSnapshotMembership) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  const NodeId slow_node(static_cast<uint64_t>(slow));
  cluster.StartJoiningReplica(4, kGroup);
  cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
  ASSERT_TRUE(SetMembers(&cluster, Members({1, 2, 3}, {4})).ok());
  cluster.Run(milliseconds(200));
  // The slow node has yet to apply the change that adds learner 4. Meanwhile 4 is promoted.
  cluster.network().Isolate(slow_node, true);
  const LogIndex last = cluster.host(slow).GetStatus(kGroup)->last_index;
  ASSERT_TRUE(SetMembers(&cluster, Members({1, 2, 3, 4}, {})).ok());
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, last));
  cluster.network().Isolate(slow_node, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.network().snapshot_count() == 1; }));
  cluster.Run(milliseconds(100));
  cluster.SetLatencies(slow, {});
  ASSERT_TRUE(RunUntilAllCaughtUp(&cluster));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 1);
  EXPECT_EQ(cluster.host(slow).GetStatus(kGroup)->members, Members({1, 2, 3, 4}, {}));
}

TEST_F(InterruptionTest, LearnerReceivesSnapshotThatIsSlowToSave) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, LogIndex(1)));
  cluster.SetLatencies(1, {.snapshots = seconds(2)});
  cluster.StartJoiningReplica(2, kGroup);
  ASSERT_TRUE(SetMembers(&cluster, Members({1}, {2})).ok());
  cluster.Run(seconds(1));
  EXPECT_EQ(cluster.network().snapshot_count(), 0u);
  EXPECT_TRUE(RunUntilAllCaughtUp(&cluster));
  EXPECT_EQ(cluster.network().snapshot_count(), 1u);
}

TEST_F(InterruptionTest, LogKeepsUnflushedEntriesWhileSnapshotIsSaved) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  ASSERT_TRUE(WriteUntilTruncatedPast(&cluster, LogIndex(1)));
  cluster.machine(1, kGroup).RequestFlush();
  cluster.Run(seconds(2));
  // Write too little data to trigger a flush, but enough to trigger a truncation.
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(cluster.Write(kGroup, LargeCommand(i)).has_value());
  cluster.SetLatencies(1, {.snapshots = seconds(10)});
  cluster.StartJoiningReplica(2, kGroup);
  ASSERT_TRUE(SetMembers(&cluster, Members({1}, {2})).ok());
  cluster.Run(seconds(8));
  ASSERT_EQ(cluster.network().snapshot_count(), 0u);
  ASSERT_LE(FirstIndex(&cluster, 1), Next(cluster.machine(1, kGroup).DurableIndex()));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());  // Syncs any pending truncation record.
  const uint64_t commands = cluster.machine(1, kGroup).command_count();
  cluster.Crash(1);
  cluster.Restart(1);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, commands); }));
}

}  // namespace
}  // namespace vectron::consensus
