#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "consensus/testing/sim_fixture.h"

// Tests of Raft groups in SimCluster, a deterministic simulation of the clock, disks and network.

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::kGroup;
using testing::SimCluster;

class ClusterTest : public testing::SimTest {};

// Writes `count` distinct entries of at least `bytes` each, and returns whether all succeeded.
bool WriteEntries(SimCluster* cluster, int count, size_t bytes) {
  const std::string padding(bytes, 'x');
  for (int i = 0; i < count; ++i) {
    if (!cluster->Write(kGroup, fmt::format("{} {}", i, padding)).has_value()) return false;
  }
  return true;
}

TEST_F(ClusterTest, WritesReachAllReplicas) {
  SimCluster cluster(Nodes(3));
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("command {}", i)).has_value());
  }
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 20); }));
}

TEST_F(ClusterTest, LeaderWithStalledDiskTransfersLeadershipAndFailsRequests) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int stalled = cluster.LeaderOf(kGroup);
  cluster.SetLatencies(stalled, {.log = SimCluster::kForever});
  const Deadline deadline = cluster.clock().Now() + seconds(60);
  Status written;
  Status read;
  cluster.host(stalled).Propose(kGroup, {{}, "b"}, deadline, [&](StatusOr<ProposalResult> result) {
    written = result.status();
  });
  cluster.Run(milliseconds(100));
  cluster.host(stalled).ReadIndex(kGroup, deadline,
                                  [&](StatusOr<LogIndex> index) { read = index.status(); });
  cluster.Run(milliseconds(2'500));
  EXPECT_EQ(ReasonOf(written), Reason::kOutcomeUnknown);
  EXPECT_EQ(ReasonOf(read), Reason::kUnavailable);
  EXPECT_TRUE(cluster.host(stalled).GetStatus(kGroup)->is_stalled);
  ASSERT_TRUE(cluster.Write(kGroup, "c").has_value());
  cluster.SetLatencies(stalled, {});
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 3); }));
  EXPECT_FALSE(cluster.host(stalled).GetStatus(kGroup)->is_stalled);
}

TEST_F(ClusterTest, WritesFailEarlyWhileStalledDisksPreventAQuorum) {
  // The four cases stall the disks of these replicas:
  // - both followers in a group of three;
  // - the leader and one follower in a group of three;
  // - the follower in a group of two;
  // - the leader in a group of one.
  struct Case {
    int node_count;
    std::vector<int> stalled;  // 0 is the leader, and 1 and 2 are the followers.
  };
  for (const Case& test : {Case{3, {1, 2}}, Case{3, {0, 1}}, Case{2, {1}}, Case{1, {0}}}) {
    SCOPED_TRACE(fmt::format("{} nodes, first offset {}", test.node_count, test.stalled[0]));
    SimCluster cluster(Nodes(test.node_count));
    ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
    cluster.Run(milliseconds(100));
    const int leader = cluster.LeaderOf(kGroup);
    for (const int offset : test.stalled) {
      cluster.SetLatencies((leader - 1 + offset) % test.node_count + 1,
                           {.log = SimCluster::kForever});
    }
    const auto propose = [&](const std::string& command) {
      const auto status = std::make_shared<Status>();
      cluster.host(leader).Propose(
          kGroup, {{}, command}, cluster.clock().Now() + seconds(60),
          [status](StatusOr<ProposalResult> result) { *status = result.status(); });
      cluster.RunUntil([&] { return !status->ok(); }, seconds(5));
      return *status;
    };
    EXPECT_EQ(ReasonOf(propose("b")), Reason::kOutcomeUnknown);
    const Status rejected = propose("c");
    EXPECT_EQ(ReasonOf(rejected), Reason::kUnavailable);
    EXPECT_THAT(std::string(rejected.message()), ::testing::HasSubstr("is stalled"));
    EXPECT_TRUE(cluster.Read(leader, kGroup).has_value());

    for (const int node : cluster.Nodes()) cluster.SetLatencies(node, {});
    cluster.Run(seconds(2));
    ASSERT_TRUE(cluster.Write(kGroup, "d").has_value());
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 3); }));
    EXPECT_EQ(cluster.machine(leader, kGroup).CountOf("c"), 0);
  }
}

TEST_F(ClusterTest, WritesSucceedWithOneStalledFollower) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.SetLatencies(cluster.LeaderOf(kGroup) % 3 + 1, {.log = SimCluster::kForever});
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Run(seconds(6));
  EXPECT_TRUE(cluster.Write(kGroup, "c").has_value());
}

// Under load, TCP retransmissions can stall a link for longer than the election timeout. A follower
// that has received part of a large message (SignalPartialMessage) assumes that the link is
// congested and extends its election timeout. The leader then keeps its leadership through a short
// outage, but not through a lasting partition.
TEST_F(ClusterTest, CongestedLeaderSurvivesAShortOutageButNotAPartition) {
  for (const bool is_congested : {true, false}) {
    SimCluster cluster(Nodes(3));
    ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
    const int leader = cluster.LeaderOf(kGroup);
    const NodeId leader_node(static_cast<uint64_t>(leader));
    const Term term = cluster.host(leader).GetStatus(kGroup)->term;
    cluster.Run(milliseconds(100));
    for (const int node : cluster.Nodes()) {
      if (!is_congested || node == leader) continue;
      cluster.network().SignalPartialMessage(leader_node, NodeId(static_cast<uint64_t>(node)));
    }
    cluster.Run(milliseconds(60));
    cluster.network().Isolate(leader_node, true);
    cluster.Run(milliseconds(700));
    cluster.network().Isolate(leader_node, false);
    ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
    cluster.Run(milliseconds(100));
    EXPECT_EQ(cluster.host(leader).GetStatus(kGroup)->term == term, is_congested);
    if (!is_congested) continue;
    cluster.network().Isolate(leader_node, true);
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != leader; }, seconds(2)));
  }
}

// A leader sends nothing while it encodes a large proposal, so it first tells the followers that a
// large message is coming, and they extend their election timeouts. Unlike the previous test, this
// test sends no partial message, so only that announcement can extend the timeouts.
TEST_F(ClusterTest, LeaderSurvivesAPauseAfterALargeProposal) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(100));
  const int leader = cluster.LeaderOf(kGroup);
  const NodeId leader_node(static_cast<uint64_t>(leader));
  const Term term = cluster.host(leader).GetStatus(kGroup)->term;
  ASSERT_TRUE(cluster.Write(kGroup, std::string(1 << 20, 'x')).has_value());
  cluster.Run(milliseconds(10));
  cluster.network().Isolate(leader_node, true);
  cluster.Run(milliseconds(700));
  cluster.network().Isolate(leader_node, false);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Run(milliseconds(100));
  EXPECT_EQ(cluster.host(leader).GetStatus(kGroup)->term, term);
}

TEST_F(ClusterTest, RestartedFollowerIgnoresResponseToReadIndexSentBeforeRestart) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(100));
  const int leader = cluster.LeaderOf(kGroup);
  const int follower = leader % 3 + 1;
  const NodeId leader_node(static_cast<uint64_t>(leader));
  const NodeId follower_node(static_cast<uint64_t>(follower));

  // Delay the response to the follower's first read index request until after the next write.
  cluster.network().SetDeliveryPaused(follower_node, true);
  cluster.host(follower).ReadIndex(kGroup, kNoDeadline, [](StatusOr<LogIndex>) {});
  cluster.Run(milliseconds(20));
  cluster.RestartGroup(follower, kGroup);
  const auto written = cluster.Write(kGroup, "b");
  ASSERT_TRUE(written.has_value());
  // The restarted follower must learn who the leader is before the delayed response arrives. Each
  // read on the leader queues a heartbeat for the follower. The network later delivers the queued
  // messages out of order, so some heartbeats arrive before the response.
  for (int i = 0; i < 10; ++i) {
    cluster.host(leader).ReadIndex(kGroup, kNoDeadline, [](StatusOr<LogIndex>) {});
    cluster.Run(milliseconds(1));
  }
  cluster.Run(milliseconds(10));

  // The restarted follower sends a new read index request, which the network drops. The delayed
  // response to the old request must not complete the new one.
  const auto read = std::make_shared<std::optional<StatusOr<LogIndex>>>();
  cluster.network().SetLinkCut(follower_node, leader_node, true);
  cluster.host(follower).ReadIndex(kGroup, kNoDeadline,
                                   [read](StatusOr<LogIndex> index) { *read = std::move(index); });
  cluster.network().SetDeliveryPaused(follower_node, false);
  cluster.Run(milliseconds(20));
  EXPECT_FALSE(read->has_value());
  cluster.network().SetLinkCut(follower_node, leader_node, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return read->has_value(); }));
  ASSERT_TRUE((*read)->ok()) << (*read)->status();
  EXPECT_GE((*read)->value(), written->index);
}

TEST_F(ClusterTest, LaggingFollowerRejectsReadsAndIsNotElected) {
  for (const int nth : {0, 1}) {  // Either follower may campaign first, so try both.
    SimCluster cluster(Nodes(3));
    ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
    const int leader = cluster.LeaderOf(kGroup);
    const int slow = (leader + nth) % 3 + 1;
    cluster.Run(milliseconds(100));
    cluster.SetLatencies(slow, {.apply = SimCluster::kForever});
    ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
    Status read;
    cluster.host(slow).ReadIndex(kGroup, cluster.clock().Now() + seconds(60),
                                 [&](StatusOr<LogIndex> index) { read = index.status(); });
    cluster.Run(milliseconds(200));
    EXPECT_EQ(ReasonOf(read), Reason::kUnavailable);
    EXPECT_TRUE(cluster.host(slow).GetStatus(kGroup)->is_behind);

    cluster.Crash(leader);
    ASSERT_TRUE(cluster.Write(kGroup, "c").has_value());
    EXPECT_NE(cluster.LeaderOf(kGroup), slow);
    cluster.SetLatencies(slow, {});
    cluster.Run(milliseconds(100));
    EXPECT_FALSE(cluster.host(slow).GetStatus(kGroup)->is_behind);
    EXPECT_TRUE(cluster.Read(slow, kGroup).has_value());
  }
}

TEST_F(ClusterTest, LeaderlessFollowerFailsRequestsBeforeDeadline) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int running_node = cluster.LeaderOf(kGroup) % 3 + 1;
  for (const int node : cluster.Nodes()) cluster.SetPaused(node, node != running_node);
  cluster.Run(seconds(1));
  const Deadline deadline = cluster.clock().Now() + seconds(60);
  Status written;
  Status read;
  cluster.host(running_node)
      .Propose(kGroup, {{}, "b"}, deadline,
               [&](StatusOr<ProposalResult> result) { written = result.status(); });
  cluster.host(running_node).ReadIndex(kGroup, deadline, [&](StatusOr<LogIndex> index) {
    read = index.status();
  });
  cluster.Run(seconds(1));
  EXPECT_EQ(ReasonOf(written), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(read), Reason::kUnavailable);
}

TEST_F(ClusterTest, TransferToDeadReplicaDoesNotBlockWrites) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int dead = leader % 3 + 1;
  cluster.Crash(dead);
  cluster.Run(milliseconds(100));
  cluster.host(leader).TransferLeadership(kGroup, cluster.ReplicaOn(dead, kGroup));
  const TimePoint begin = cluster.clock().Now();
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  EXPECT_LT(cluster.clock().Now() - begin, milliseconds(50));
}

TEST_F(ClusterTest, FollowerReturnsLeaderHint) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int follower = leader == 1 ? 2 : 1;
  Status status;
  cluster.host(follower).Propose(
      kGroup, {{}, "b"}, kNoDeadline,
      [&](StatusOr<ProposalResult> result) { status = result.status(); });
  cluster.Run(milliseconds(20));
  EXPECT_EQ(ReasonOf(status), Reason::kNotLeader);
  EXPECT_EQ(LeaderHint(status), NodeId(static_cast<uint64_t>(leader)));
}

TEST_F(ClusterTest, EveryReplicaServesLinearizableReads) {
  SimCluster cluster(Nodes(3));
  for (int i = 0; i < 20; ++i) {
    const auto applied = cluster.Write(kGroup, fmt::format("command {}", i));
    ASSERT_TRUE(applied.has_value());
    for (int node = 1; node <= 3; ++node) {
      EXPECT_FALSE(cluster.host(node).TryReadIndex(kGroup).has_value());
      const auto read = cluster.Read(node, kGroup);
      ASSERT_TRUE(read.has_value());
      EXPECT_GE(*read, applied->index);
      EXPECT_GE(cluster.machine(node, kGroup).AppliedIndex(), *read);
    }
  }
}

TEST_F(ClusterTest, BrokenConnectionTriggersFastFailover) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SimCluster::Options options = Nodes(3);
    options.seed = seed;
    SimCluster cluster(options);
    ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
    const int leader = cluster.LeaderOf(kGroup);
    cluster.Crash(leader);
    const TimePoint start = cluster.clock().Now();
    ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
    EXPECT_LT(cluster.clock().Now() - start, milliseconds(120)) << "seed " << seed;
    cluster.Restart(leader);
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }));
  }
}

TEST_F(ClusterTest, ElectionWaitsForSlowDisksToPersistVotes) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SimCluster::Options options = Nodes(3);
    options.seed = seed;
    SimCluster cluster(options);
    ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
    for (int node = 1; node <= 3; ++node) cluster.SetLatencies(node, {.log = milliseconds(20)});
    cluster.Crash(cluster.LeaderOf(kGroup));
    const TimePoint start = cluster.clock().Now();
    ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
    EXPECT_LT(cluster.clock().Now() - start, milliseconds(250)) << "seed " << seed;
  }
}

TEST_F(ClusterTest, PendingReadIsRetriedOnNewLeader) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const TimePoint start = cluster.clock().Now();
  int response_count = 0;
  for (int node = 1; node <= 3; ++node) {
    if (node == leader) continue;
    cluster.host(node).ReadIndex(kGroup, kNoDeadline, [&](StatusOr<LogIndex> index) {
      if (index.ok()) ++response_count;
    });
  }
  cluster.host(leader % 3 + 1).Poll();
  cluster.Crash(leader);
  ASSERT_TRUE(cluster.RunUntil([&] { return response_count == 2; }));
  EXPECT_LT(cluster.clock().Now() - start, milliseconds(80));
}

TEST_F(ClusterTest, PartitionedLeaderIsReplacedAfterElectionTimeout) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), true);
  ASSERT_TRUE(cluster.RunUntil(
      [&] {
        const int current_leader = cluster.LeaderOf(kGroup);
        return current_leader != 0 && current_leader != leader;
      },
      seconds(3)));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  // The old leader serves no reads and steps down.
  EXPECT_FALSE(cluster.Read(leader, kGroup).has_value());
  EXPECT_FALSE(cluster.host(leader).GetStatus(kGroup)->is_leader);
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), false);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }));
}

TEST_F(ClusterTest, WriteWithoutQuorumHasUnknownOutcome) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), true);
  Status status;
  cluster.host(leader).Propose(kGroup, {{}, "lost"}, cluster.clock().Now() + milliseconds(100),
                               [&](StatusOr<ProposalResult> result) { status = result.status(); });
  cluster.Run(milliseconds(150));
  EXPECT_EQ(ReasonOf(status), Reason::kOutcomeUnknown) << status;
}

TEST_F(ClusterTest, OverwrittenProposalIsReportedAsNotApplied) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const NodeId node(static_cast<uint64_t>(leader));
  cluster.network().Isolate(node, true);
  Status status;
  cluster.host(leader).Propose(kGroup, {{}, "lost"}, kNoDeadline,
                               [&](StatusOr<ProposalResult> result) { status = result.status(); });
  cluster.Run(milliseconds(20));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != leader; }));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.network().Isolate(node, false);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }));
  EXPECT_EQ(ReasonOf(status), Reason::kUnavailable) << status;
  EXPECT_EQ(cluster.machine(leader, kGroup).CountOf("lost"), 0);
}

TEST_F(ClusterTest, ReelectedLeaderAcknowledgesWritesPromptly) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const NodeId node(static_cast<uint64_t>(leader));
  cluster.network().Isolate(node, true);
  for (int i = 0; i < 10; ++i) {
    cluster.host(leader).Propose(kGroup, {{}, "lost"}, kNoDeadline,
                                 [](StatusOr<ProposalResult>) {});
  }
  int other = 0;
  ASSERT_TRUE(cluster.RunUntil([&] {
    other = cluster.LeaderOf(kGroup);
    return other != 0 && other != leader;
  }));
  cluster.network().Isolate(node, false);
  // The new leader's first entry overwrites the old leader's uncommitted suffix.
  ASSERT_TRUE(cluster.RunUntil([&] {
    return cluster.host(leader).GetStatus(kGroup)->last_index ==
           cluster.host(other).GetStatus(kGroup)->last_index;
  }));
  cluster.host(other).TransferLeadership(kGroup, ReplicaId(static_cast<uint64_t>(leader)));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) == leader; }));
  std::optional<StatusOr<ProposalResult>> response;
  cluster.host(leader).Propose(
      kGroup, {{}, "b"}, cluster.clock().Now() + seconds(5),
      [&](StatusOr<ProposalResult> result) { response = std::move(result); });
  ASSERT_TRUE(cluster.RunUntil([&] { return response.has_value(); }));
  EXPECT_TRUE(response->ok()) << response->status();
  EXPECT_EQ(cluster.machine(leader, kGroup).CountOf("b"), 1);
  EXPECT_EQ(cluster.machine(leader, kGroup).CountOf("lost"), 0);
}

TEST_F(ClusterTest, LeadershipIsTransferred) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int next = leader % 3 + 1;
  cluster.host(leader).TransferLeadership(kGroup, ReplicaId(static_cast<uint64_t>(next)));
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) == next; }, seconds(1)));
  EXPECT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.host(next).TransferLeadership(kGroup, ReplicaId());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != next; }, seconds(1)));
}

TEST_F(ClusterTest, LaggingFollowerCatchesUpFromTheLog) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int slow = leader % 3 + 1;
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(slow)), true);
  // Write more than the leader's entry cache holds.
  ASSERT_TRUE(WriteEntries(&cluster, 20, 1 << 20));
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(slow)), false);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 21); }));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 0);
}

TEST_F(ClusterTest, FollowerBehindTruncatedLogGetsSnapshot) {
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
  ASSERT_GT(cluster.host(cluster.LeaderOf(kGroup)).GetStatus(kGroup)->first_index, LogIndex(10));
  cluster.Restart(slow);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 61); }));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 1);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  // The follower can restart from the restored snapshot.
  cluster.Crash(slow);
  cluster.Restart(slow);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 62); }));
}

TEST_F(ClusterTest, SnapshotIsRestoredAfterApplyHasWaitedForDiskSpace) {
  SimCluster::Options options = Nodes(3);
  options.host.flush_threshold_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int slow = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.machine(slow, kGroup).FailApply(MakeError(Reason::kDiskFull, "the disk is full"));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Run(seconds(1));
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(slow)), true);
  const std::string large(100 << 10, 'x');
  for (int i = 0; i < 60; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("{} {}", i, large)).has_value());
    cluster.Run(milliseconds(50));
  }
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(slow)), false);
  cluster.Run(seconds(5));
  cluster.machine(slow, kGroup).FailApply(OkStatus());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 62); }));
  EXPECT_EQ(cluster.machine(slow, kGroup).restore_count(), 1);
}

TEST_F(ClusterTest, FollowersTruncateLargeLog) {
  SimCluster::Options options = Nodes(3);
  options.host.flush_threshold_bytes = 1 << 20;
  options.host.log_segment_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(WriteEntries(&cluster, 100, 200 << 10));
  cluster.Run(seconds(5));
  for (int node = 1; node <= 3; ++node) {
    EXPECT_LT(cluster.host(node).log().disk_bytes(), 4u << 20) << "node " << node;
  }
}

TEST_F(ClusterTest, QuietGroupGivesUpItsLogWithoutWaking) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(WriteEntries(&cluster, 10, 200 << 10));
  // Occasional writes are a steady workload, although the group hibernates between them.
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("small {}", i)).has_value());
    cluster.Run(seconds(10));
  }
  for (int node = 1; node <= 3; ++node)
    EXPECT_EQ(cluster.machine(node, kGroup).flush_request_count(), 0) << "node " << node;

  const uint64_t message_count = cluster.network().message_count();
  cluster.Run(seconds(30));
  EXPECT_EQ(cluster.network().message_count(), message_count);
  for (int node = 1; node <= 3; ++node) {
    EXPECT_EQ(cluster.host(node).log().GroupBytes(kGroup), 0u) << "node " << node;
    EXPECT_EQ(cluster.machine(node, kGroup).flush_request_count(), 1) << "node " << node;
  }
  cluster.Crash(cluster.LeaderOf(kGroup));
  ASSERT_TRUE(cluster.Write(kGroup, "last").has_value());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 15); }));
}

TEST_F(ClusterTest, GroupGivesUpTheLogOfALoadAlthoughWritesContinue) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(WriteEntries(&cluster, 50, 200 << 10));
  for (int i = 0; i < 120; ++i) {
    ASSERT_TRUE(cluster.Write(kGroup, fmt::format("small {}", i)).has_value());
    cluster.Run(milliseconds(500));
  }
  for (int node = 1; node <= 3; ++node) {
    EXPECT_LT(cluster.host(node).log().GroupBytes(kGroup), 200u << 10) << "node " << node;
    EXPECT_EQ(cluster.machine(node, kGroup).flush_request_count(), 1) << "node " << node;
    EXPECT_EQ(cluster.machine(node, kGroup).restore_count(), 0) << "node " << node;
  }
}

TEST_F(ClusterTest, QuietGroupKeepsItsLogForAReplicaThatIsDown) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int leader = cluster.LeaderOf(kGroup);
  const int down = leader % 3 + 1;
  cluster.Crash(down);
  ASSERT_TRUE(WriteEntries(&cluster, 10, 200 << 10));
  cluster.Run(seconds(30));
  // The other follower has to send the entries.
  cluster.Crash(leader);
  cluster.Restart(down);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 11); }));
  EXPECT_EQ(cluster.machine(down, kGroup).restore_count(), 0);
}

// A hibernating group sends no heartbeats, as in TiKV.
TEST_F(ClusterTest, IdleGroupsHibernateUntilNeeded) {
  SimCluster::Options options = Nodes(3);
  options.group_count = 4;
  SimCluster cluster(options);
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(cluster.Write(SimCluster::Group(i), "a").has_value());
  }
  cluster.Run(seconds(5));
  const uint64_t before = cluster.network().message_count();
  cluster.Run(seconds(20));
  EXPECT_EQ(cluster.network().message_count(), before);
  // A write and a leader failure each wake a group.
  const int leader = cluster.LeaderOf(SimCluster::Group(0));
  EXPECT_TRUE(cluster.Read(leader % 3 + 1, SimCluster::Group(0)).has_value());
  EXPECT_TRUE(cluster.Write(SimCluster::Group(1), "b").has_value());
  cluster.Run(seconds(5));
  cluster.Crash(leader);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.AllHaveLeaders(); }, seconds(2)));
  for (int i = 0; i < 4; ++i) {
    EXPECT_TRUE(cluster.Write(SimCluster::Group(i), "c").has_value());
  }
}

TEST_F(ClusterTest, ReadsDoNotWakeAGroup) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(seconds(5));
  for (int node = 1; node <= 3; ++node) {
    const uint64_t before = cluster.network().message_count();
    EXPECT_TRUE(cluster.Read(node, kGroup).has_value());
    cluster.Run(seconds(2));
    // One round trip to the leader, or from it to each follower.
    EXPECT_EQ(cluster.network().message_count() - before,
              node == cluster.LeaderOf(kGroup) ? 4u : 2u);
  }
}

TEST_F(ClusterTest, HibernatedGroupServesReadAfterLeaderPartition) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(seconds(5));
  const int leader = cluster.LeaderOf(kGroup);
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), true);
  cluster.Run(seconds(2));
  EXPECT_TRUE(cluster.Read(leader % 3 + 1, kGroup).has_value());
}

TEST_F(ClusterTest, RestartedFollowerFindsHibernatedLeader) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(seconds(5));
  const int follower = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.Crash(follower);
  cluster.Restart(follower);
  EXPECT_TRUE(cluster.RunUntil(
      [&] { return cluster.host(follower).GetStatus(kGroup)->leader.has_value(); }));
  EXPECT_TRUE(cluster.Read(follower, kGroup).has_value());
}

TEST_F(ClusterTest, FollowerThatMissesHibernateMessageFindsLeader) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(milliseconds(500));
  const int follower = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(follower)), true);
  cluster.Run(seconds(2));  // The other replicas hibernate.
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(follower)), false);
  EXPECT_TRUE(cluster.RunUntil(
      [&] { return cluster.host(follower).GetStatus(kGroup)->leader.has_value(); }));
  EXPECT_TRUE(cluster.Read(follower, kGroup).has_value());
}

TEST_F(ClusterTest, HibernatedGroupReplacesUnreachableLeaderWithoutRequests) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(seconds(5));
  const int leader = cluster.LeaderOf(kGroup);
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), true);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != leader; }, seconds(1)));
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.network().Isolate(NodeId(static_cast<uint64_t>(leader)), false);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }, seconds(1)));
}

TEST_F(ClusterTest, GroupHibernatesUntilDeadReplicaReturns) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const int dead = cluster.LeaderOf(kGroup) % 3 + 1;
  cluster.Crash(dead);
  ASSERT_TRUE(cluster.Write(kGroup, "b").has_value());
  cluster.Run(seconds(5));
  const uint64_t before = cluster.network().message_count();
  cluster.Run(seconds(20));
  EXPECT_EQ(cluster.network().message_count(), before);
  cluster.Restart(dead);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, 2); }, seconds(1)));
}

TEST_F(ClusterTest, StoppingLeaderTriggersFastFailover) {
  SimCluster cluster(Nodes(3));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.Run(seconds(5));
  const int leader = cluster.LeaderOf(kGroup);
  ASSERT_TRUE(cluster.host(leader).StopGroup(kGroup).ok());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.LeaderOf(kGroup) != 0; }, milliseconds(100)));
}

TEST_F(ClusterTest, FullDiskRejectsWritesAndServesReads) {
  SimCluster cluster(Nodes(1));
  const auto before = cluster.Write(kGroup, "a");
  ASSERT_TRUE(before.has_value());
  cluster.disk(1).SetFreeBytes(64 << 20);  // Less than `disk_reserve_bytes`.
  cluster.Run(milliseconds(200));
  Status status;
  cluster.host(1).Propose(kGroup, {{}, "b"}, kNoDeadline,
                          [&](StatusOr<ProposalResult> result) { status = result.status(); });
  EXPECT_EQ(ReasonOf(status), Reason::kDiskFull);
  EXPECT_TRUE(cluster.Read(1, kGroup).has_value());
  EXPECT_GE(*cluster.host(1).TryReadIndex(kGroup), before->index);
  cluster.disk(1).SetFreeBytes(1ull << 40);
  cluster.Run(milliseconds(200));
  EXPECT_TRUE(cluster.Write(kGroup, "c").has_value());
}

TEST_F(ClusterTest, WriteBlockedByFullDiskCompletesWhenSpaceIsFreed) {
  SimCluster::Options options = Nodes(1);
  options.host.disk_reserve_bytes = 0;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.disk(1).SetFreeBytes(10);
  std::optional<StatusOr<ProposalResult>> response;
  cluster.host(1).Propose(kGroup, {{}, "b"}, kNoDeadline,
                          [&](StatusOr<ProposalResult> result) { response = std::move(result); });
  cluster.Run(seconds(1));
  EXPECT_FALSE(response.has_value());
  EXPECT_TRUE(cluster.Read(1, kGroup).has_value());
  cluster.disk(1).SetFreeBytes(1 << 20);
  ASSERT_TRUE(cluster.RunUntil([&] { return response.has_value(); }));
  EXPECT_TRUE(response->ok()) << response->status();
  EXPECT_EQ(cluster.machine(1, kGroup).CountOf("b"), 1);
}

TEST_F(ClusterTest, ApplyBlockedByFullDiskResumesWhenSpaceIsFreed) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  cluster.machine(1, kGroup).FailApply(MakeError(Reason::kDiskFull, "disk full"));
  std::optional<StatusOr<ProposalResult>> response;
  for (const char* command : {"b", "c"}) {
    cluster.host(1).Propose(kGroup, {{}, command}, kNoDeadline,
                            [&](StatusOr<ProposalResult> result) { response = std::move(result); });
    cluster.Run(seconds(2));
  }
  EXPECT_FALSE(response.has_value());
  EXPECT_TRUE(cluster.host(1).GetStatus(kGroup)->health.ok());
  cluster.machine(1, kGroup).FailApply(OkStatus());
  ASSERT_TRUE(cluster.RunUntil([&] { return response.has_value(); }));
  EXPECT_TRUE(response->ok()) << response->status();
  EXPECT_EQ(cluster.machine(1, kGroup).CountOf("b"), 1);
  EXPECT_EQ(cluster.machine(1, kGroup).CountOf("c"), 1);
}

TEST_F(ClusterTest, LowDiskSpaceAllowsDeletesButRejectsWritesThatAddData) {
  SimCluster cluster(Nodes(1));
  ASSERT_TRUE(cluster.Write(kGroup, "a").has_value());
  const auto propose = [&](const char* command, DiskSpaceUse use) {
    std::optional<StatusOr<ProposalResult>> response;
    cluster.host(1).Propose(kGroup, {{}, command, use}, kNoDeadline,
                            [&](StatusOr<ProposalResult> result) { response = std::move(result); });
    cluster.RunUntil([&] { return response.has_value(); });
    return ReasonOf(response.value().status());
  };
  cluster.disk(1).SetFreeBytes(100 << 20);  // `disk_reserve_bytes` is 256 MiB.
  cluster.Run(milliseconds(200));
  EXPECT_EQ(propose("b", DiskSpaceUse::kAddData), Reason::kDiskFull);
  EXPECT_EQ(propose("c", DiskSpaceUse::kDeleteData), Reason::kNone);
  cluster.disk(1).SetFreeBytes(60 << 20);
  cluster.Run(milliseconds(200));
  EXPECT_EQ(propose("d", DiskSpaceUse::kDeleteData), Reason::kDiskFull);
  EXPECT_EQ(propose("e", DiskSpaceUse::kEssential), Reason::kNone);
  // With no free space at all, the node deletes a ballast file (a file that only reserves space).
  cluster.disk(1).SetFreeBytes(0);
  EXPECT_EQ(propose("f", DiskSpaceUse::kEssential), Reason::kNone);
  // Startup on a full disk also deletes a ballast file.
  cluster.disk(1).SetFreeBytes(1 << 30);
  cluster.Run(milliseconds(200));
  cluster.Crash(1);
  cluster.disk(1).SetFreeBytes(0);
  cluster.Restart(1);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Read(1, kGroup).has_value(); }));
}

uint64_t TraceHashOf(uint64_t seed) {
  SimCluster::Options options;
  options.seed = seed;
  options.network.seed = seed;
  options.network.loss_percent = 5;
  options.network.delay_max = milliseconds(5);
  SimCluster cluster(options);
  for (int i = 0; i < 5; ++i) cluster.Write(kGroup, fmt::format("{}", i));
  cluster.Crash(1);
  cluster.Write(kGroup, "x");
  cluster.Restart(1);
  cluster.Run(seconds(1));
  return cluster.network().trace_hash();
}

TEST_F(ClusterTest, RunIsReproducibleFromSeed) {
  for (uint64_t seed = 1; seed <= 5; ++seed)
    EXPECT_EQ(TraceHashOf(seed), TraceHashOf(seed)) << seed;
  EXPECT_NE(TraceHashOf(1), TraceHashOf(2));
}

// Injects random crashes, partitions and message loss while a client writes. Every acknowledged
// write must be applied exactly once, and all replicas must agree.
TEST_F(ClusterTest, AcknowledgedWritesSurviveRandomFaults) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    SimCluster::Options options = Nodes(3);
    options.seed = seed;
    options.network.seed = seed;
    options.network.loss_percent = static_cast<int>(seed % 4) * 3;
    options.network.duplicate_percent = 5;
    options.network.delay_max = milliseconds(1 + seed % 8);
    options.host.flush_threshold_bytes = 20'000;
    options.host.log_segment_bytes = 10'000;
    SimCluster cluster(options);
    Random random(seed);
    std::vector<std::string> acknowledged;
    int down = 0;
    int isolated = 0;
    for (int i = 0; i < 60; ++i) {
      const std::string command = fmt::format("{}-{}", i, std::string(2000, 'x'));
      ASSERT_TRUE(cluster.Write(kGroup, command).has_value()) << "write " << i;
      acknowledged.push_back(command);
      cluster.Run(milliseconds(random.Below(100)));
      if (down != 0 && random.Below(4) == 0) {
        cluster.Restart(down);
        down = 0;
      } else if (isolated != 0 && random.Below(4) == 0) {
        cluster.network().Isolate(NodeId(static_cast<uint64_t>(isolated)), false);
        isolated = 0;
      } else if (down == 0 && isolated == 0) {
        const int victim = 1 + static_cast<int>(random.Below(3));
        if (random.Below(3) == 0) {
          cluster.Crash(down = victim);
        } else if (random.Below(3) == 0) {
          cluster.network().Isolate(NodeId(static_cast<uint64_t>(isolated = victim)), true);
        }
      }
    }
    cluster.network().SetLoss(0);
    if (down != 0) cluster.Restart(down);
    if (isolated != 0) {
      cluster.network().Isolate(NodeId(static_cast<uint64_t>(isolated)), false);
    }
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(kGroup, acknowledged.size()); }));
    for (const std::string& command : acknowledged) {
      ASSERT_EQ(cluster.machine(1, kGroup).CountOf(command), 1) << command.substr(0, 5);
    }
  }
}

// Writes 100,000 entries to 16 groups. A leader crashes, restarts and catches up by snapshot.
TEST_F(ClusterTest, SixteenGroupsOfThreeReplicasConverge) {
  constexpr int kGroups = 16;
  constexpr int kEntries = 100'000 / kGroups;
  SimCluster::Options options = Nodes(3);
  options.group_count = kGroups;
  options.host.flush_threshold_entries = 1000;
  options.host.flush_threshold_bytes = 64 << 10;
  options.host.log_segment_bytes = 1 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.AllHaveLeaders(); }));
  for (int node = 1; node <= 3; ++node) {
    for (int g = 0; g < kGroups; ++g)
      cluster.machine(node, SimCluster::Group(g)).DisableCommandCounts();
  }

  std::vector<int> next(kGroups, 0);  // Next entry to propose in each group.
  std::vector<int> done(kGroups, 0);
  std::vector<std::vector<int>> retries(kGroups);
  const auto propose = [&](int g, int i) {
    const GroupId group = SimCluster::Group(g);
    const int leader = cluster.LeaderOf(group);
    if (leader == 0) {
      retries[g].push_back(i);
      return;
    }
    const WriteSession session{static_cast<uint64_t>(g) + 1, static_cast<uint64_t>(i) + 1,
                               static_cast<uint64_t>(std::max(0, i - 900))};
    cluster.host(leader).Propose(group, {session, fmt::format("{} {} {:0>32}", g, i, i)},
                                 cluster.clock().Now() + seconds(1),
                                 [&, g, i](const StatusOr<ProposalResult>& result) {
                                   if (result.ok()) {
                                     ++done[g];
                                   } else {
                                     retries[g].push_back(i);
                                   }
                                 });
  };
  const auto total_done = [&] {
    int total = 0;
    for (const int d : done) total += d;
    return total;
  };
  bool crashed = false;
  bool restarted = false;
  const int victim = cluster.LeaderOf(SimCluster::Group(0));
  const TimePoint limit = cluster.clock().Now() + seconds(600);
  while (total_done() < kGroups * kEntries && cluster.clock().Now() < limit) {
    for (int g = 0; g < kGroups; ++g) {
      for (const int i : std::exchange(retries[g], {})) propose(g, i);
      // Limit the writes in flight to what the session table, which deduplicates retries, can hold.
      for (int k = 0; k < 50 && next[g] < kEntries && next[g] - done[g] < 400; ++k) {
        propose(g, next[g]++);
      }
    }
    cluster.Run(milliseconds(5));
    if (!crashed && total_done() > 20'000) {
      crashed = true;
      cluster.Crash(victim);
    }
    if (crashed && !restarted && total_done() > 80'000) {
      restarted = true;
      cluster.Run(seconds(4));  // The other nodes truncate the entries that `victim` lacks.
      cluster.Restart(victim);
    }
  }
  ASSERT_EQ(total_done(), kGroups * kEntries);
  ASSERT_TRUE(restarted);
  int restored = 0;
  for (int g = 0; g < kGroups; ++g) {
    const GroupId group = SimCluster::Group(g);
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(group, kEntries); }))
        << "group " << g;
    restored += cluster.machine(victim, group).restore_count();
  }
  EXPECT_GT(restored, 0);
}

}  // namespace
}  // namespace vectron::consensus
