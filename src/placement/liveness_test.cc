#include "placement/liveness.h"

#include <gtest/gtest.h>

namespace vectron::placement {
namespace {

using std::chrono::seconds;

constexpr TimePoint kStart{std::chrono::hours(1)};
constexpr NodeId kNode{7};
constexpr ShardId kShard{16};

cluster::HeartbeatRequest MakeHeartbeat(std::vector<cluster::ReplicaReport> replicas = {}) {
  return {kNode, 1, std::move(replicas)};
}

cluster::ReplicaReport Report(uint64_t replica, const std::string& failure = "") {
  cluster::ReplicaReport report;
  report.shard = kShard;
  report.replica = ReplicaId(replica);
  report.failure = failure;
  return report;
}

class LivenessTest : public ::testing::Test {
 protected:
  LivenessTest() : liveness_(seconds(5)) { liveness_.Reset(kStart); }
  Liveness liveness_;
};

TEST_F(LivenessTest, NodeWithoutHeartbeatsIsDeadAfterTimeout) {
  EXPECT_TRUE(liveness_.IsAlive(kNode, kStart + seconds(5)))
      << "a new leader presumes that nodes are alive";
  EXPECT_FALSE(liveness_.IsAlive(kNode, kStart + seconds(6)));
  EXPECT_TRUE(liveness_.OnHeartbeat(MakeHeartbeat(), kStart + seconds(8)));
  EXPECT_TRUE(liveness_.IsAlive(kNode, kStart + seconds(13)));
  EXPECT_EQ(liveness_.TimeSinceContact(kNode, kStart + seconds(48)), seconds(40));
}

TEST_F(LivenessTest, NodesDoNotTimeOutWhileLeaderProcessIsSuspended) {
  liveness_.OnHeartbeat(MakeHeartbeat({Report(1, "corrupt")}), kStart);
  liveness_.OnPause(seconds(60));
  EXPECT_TRUE(liveness_.IsAlive(kNode, kStart + seconds(61)));
  EXPECT_EQ(liveness_.FailureDuration(kShard, {ReplicaId(1), kNode}, kStart + seconds(61)),
            seconds(1));
  EXPECT_TRUE(liveness_.IsAlive(NodeId(8), kStart + seconds(61)));
}

TEST_F(LivenessTest, FailureDurationStartsAtFirstReport) {
  const cluster::ShardReplica replica{ReplicaId(1), kNode};
  for (int second = 0; second <= 4; ++second) {
    liveness_.OnHeartbeat(MakeHeartbeat({Report(1, "disk full")}), kStart + seconds(second));
  }
  EXPECT_EQ(liveness_.FailureDuration(kShard, replica, kStart + seconds(6)), seconds(6));
  liveness_.OnHeartbeat(MakeHeartbeat({Report(1)}), kStart + seconds(7));
  EXPECT_EQ(liveness_.FailureDuration(kShard, replica, kStart + seconds(8)), seconds(0));
  liveness_.OnHeartbeat(MakeHeartbeat({Report(2, "disk full")}), kStart + seconds(9));
  EXPECT_EQ(liveness_.FailureDuration(kShard, replica, kStart + seconds(10)), seconds(0));
}

TEST_F(LivenessTest, OnHeartbeatReportsOnlySignificantChanges) {
  EXPECT_TRUE(liveness_.OnHeartbeat(MakeHeartbeat({Report(1)}), kStart));
  cluster::ReplicaReport report = Report(1);
  report.stats.applied = LogIndex(5);
  EXPECT_FALSE(liveness_.OnHeartbeat(MakeHeartbeat({report}), kStart + seconds(1)));
  report.is_leader = true;
  EXPECT_TRUE(liveness_.OnHeartbeat(MakeHeartbeat({report}), kStart + seconds(2)));
  EXPECT_TRUE(liveness_.OnHeartbeat(MakeHeartbeat({report}), kStart + seconds(60)))
      << "a heartbeat from a node that had timed out is a significant change";
  cluster::HeartbeatRequest heartbeat = MakeHeartbeat({report});
  heartbeat.destroyed = {{GroupId(9), ReplicaId(3), kNode}, {GroupId(9), ReplicaId(4), NodeId(8)}};
  EXPECT_TRUE(liveness_.OnHeartbeat(heartbeat, kStart + seconds(61)));
  EXPECT_EQ(liveness_.DestroyedReplicas(), std::vector{heartbeat.destroyed[0]})
      << "a node may report only its own replicas as destroyed";
}

TEST_F(LivenessTest, ReportOfOldReplicaIsNotAttributedToNewReplicaOnSameNode) {
  cluster::ReplicaReport leader = Report(1);
  leader.is_leader = true;
  liveness_.OnHeartbeat(MakeHeartbeat({leader}), kStart);
  cluster::ShardInfo shard;
  shard.id = kShard;
  shard.replicas = {{ReplicaId(1), kNode}};
  EXPECT_TRUE(liveness_.HasLeader(shard, kStart));
  shard.replicas = {{ReplicaId(2), kNode}};
  EXPECT_FALSE(liveness_.HasLeader(shard, kStart));
  EXPECT_EQ(liveness_.ReportOf(kShard, shard.replicas[0]), nullptr);
}

}  // namespace
}  // namespace vectron::placement
