#include "placement/lag_meter.h"

#include <gtest/gtest.h>

#include "placement/cluster_status.h"
#include "placement/liveness.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

using std::chrono::seconds;

// One shard, led by node 1, with another replica on node 2.
class LagMeterTest : public ::testing::Test {
 protected:
  LagMeterTest() : catalog_(testing::ClusterOf(2)), liveness_(seconds(5)) {
    testing::ApplyOk(
        commands::CreateCollection({testing::Config("a", 1, 2)}, {{NodeId(1), NodeId(2)}}),
        &catalog_);
    shard_ = catalog_.collections.at("a").shards[0];
    liveness_.Reset(now_);
  }

  // Advances one second, then both replicas report their applied index.
  void SendHeartbeats(uint64_t leader_applied, uint64_t follower_applied) {
    now_ += seconds(1);
    Report(0, leader_applied);
    Report(1, follower_applied);
    meter_.Update(View(), now_);
  }
  ClusterView View() const {
    return ClusterView(catalog_, liveness_, now_, {NodeId(1), Term(1)}, {});
  }
  // The shard's message in the cluster status.
  std::string StatusMessage() const {
    return DescribeCluster(View(), {}, liveness_, meter_, now_).groups(1).blocked_reason();
  }
  Duration Lag() const {
    return meter_.LagOf(GroupOf(shard_.id), shard_.replicas[1].replica, now_);
  }

  void Report(size_t replica, uint64_t applied) {
    cluster::ReplicaReport report;
    report.shard = shard_.id;
    report.replica = shard_.replicas[replica].replica;
    report.is_leader = replica == 0;
    report.term = Term(1);
    report.stats.applied = LogIndex(applied);
    liveness_.OnHeartbeat({shard_.replicas[replica].node, 1, {report}}, now_);
  }

  TimePoint now_{std::chrono::hours(1)};
  Catalog catalog_;
  Liveness liveness_;
  cluster::ShardInfo shard_;
  LagMeter meter_;
};

TEST_F(LagMeterTest, FollowerThatKeepsUpWithBusyLeaderDoesNotLag) {
  for (uint64_t i = 1; i <= 30; ++i) {
    SendHeartbeats(i * 5000, i * 5000 - 4000);
    EXPECT_LE(Lag(), seconds(1));
  }
  SendHeartbeats(200'000, 200'000);
  EXPECT_EQ(Lag(), seconds(0));
}

TEST_F(LagMeterTest, StuckFollowerLags) {
  SendHeartbeats(100, 100);
  for (int i = 0; i < 20; ++i) SendHeartbeats(413, 100);
  EXPECT_EQ(Lag(), seconds(19));
  EXPECT_EQ(meter_.MaxLag(now_), seconds(19));
  EXPECT_EQ(
      StatusMessage(),
      "the replica on node 2 has lagged behind its leader for 19 s and is 313 entries behind");
  SendHeartbeats(500, 413);
  // Lag is the time that the follower has spent trying to reach an earlier index of the leader,
  // here 413. It has now reached that index, so its lag is reset.
  EXPECT_EQ(Lag(), seconds(0));
  EXPECT_EQ(StatusMessage(), "");
  SendHeartbeats(500, 500);
  EXPECT_EQ(meter_.MaxLag(now_ + seconds(9)), seconds(0));
}

}  // namespace
}  // namespace vectron::placement
