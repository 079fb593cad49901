#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "base/retry_window.h"
#include "gateway/testing/gateway_fixture.h"

namespace vectron::gateway {
namespace {

// One shard of 10 points on all three nodes. The gateway is on node 1.
class ReplicaBacklogTest : public GatewayFixture {
 protected:
  void SetUp() override {
    GatewayFixture::SetUp();
    CollectionConfig config = Config(1);
    config.replication_factor = 3;
    shard_ = Create(config).shards[0].id;
    ASSERT_TRUE(Write(PointsOnLine(0, 10))->status.ok());
  }

  // The numbers of indexed and unindexed vectors.
  using Counts = std::pair<uint64_t, uint64_t>;
  Counts ReportedCounts() {
    const auto report = Await<CollectionInfoWithStats>(
        [&](auto done) { gateway_->GetCollection(kName, kNoDeadline, std::move(done)); });
    EXPECT_TRUE(report.ok()) << report.status();
    if (!report.ok()) return {};
    return {report->stats.indexed_vector_count, report->stats.unindexed_vector_count};
  }

  // Searches, and returns the nodes that were called.
  std::vector<NodeId> NodesOfSearch() {
    const size_t before = cluster_.Reads().size();
    EXPECT_TRUE(Search({{.vector = {0, 1}, .k = 1}}).ok());
    const auto reads = cluster_.Reads();
    std::vector<NodeId> nodes;
    for (size_t i = before; i < reads.size(); ++i) nodes.push_back(reads[i].first);
    return nodes;
  }

  ShardId shard_;
};

TEST_F(ReplicaBacklogTest, CollectionReportsTheReplicaThatIsFurthestBehind) {
  EXPECT_EQ(ReportedCounts(), Counts(10, 0));
  cluster_.SetNodeState(NodeId(2), {.unindexed_count = 3});
  cluster_.SetNodeState(NodeId(3), {.unindexed_count = 7});
  EXPECT_EQ(ReportedCounts(), Counts(3, 7));
}

TEST_F(ReplicaBacklogTest, RecoveringReplicaIsNotIndexed) {
  cluster_.SetNodeState(NodeId(3), {.read_error = RecoveringError("catching up")});
  EXPECT_EQ(ReportedCounts(), Counts(9, 1));
}

TEST_F(ReplicaBacklogTest, NodeThatIsDownIsLeftOut) {
  cluster_.SetNodeState(NodeId(3), {.read_error = MakeError(Reason::kUnavailable, "refused")});
  EXPECT_EQ(ReportedCounts(), Counts(10, 0));
  cluster_.SetNodeState(NodeId(2), {.unindexed_count = 3});
  cluster_.StopPlacementDriver();
  EXPECT_EQ(ReportedCounts(), Counts(7, 3));
}

TEST_F(ReplicaBacklogTest, LaggingReplicaIsAskedAgainOnceItHasTheLastWrite) {
  // The local replica is among those that lag.
  cluster_.FreezeOtherReplicas(shard_, NodeId(2));
  ASSERT_TRUE(Write(PointsOnLine(10, 5))->status.ok());
  EXPECT_EQ(ReportedCounts(), Counts(15, 0));

  cluster_.FreezeOtherReplicas(shard_, NodeId(2));
  ASSERT_TRUE(Write(PointsOnLine(15, 5))->status.ok());
  cluster_.SetNodeState(NodeId(3), {.can_catch_up = false});
  EXPECT_EQ(ReportedCounts(), Counts(19, 1));
}

TEST_F(ReplicaBacklogTest, SearchesAvoidAReplicaThatIsIndexing) {
  EXPECT_EQ(NodesOfSearch(), std::vector{NodeId(1)}) << "a cheap search causes no check";
  cluster_.SetNodeState(NodeId(1), {.unindexed_count = 1'000'000});
  EXPECT_EQ(NodesOfSearch(), (std::vector{NodeId(1), NodeId(1)}));
  for (int i = 0; i < 20; ++i) EXPECT_NE(NodesOfSearch().front(), NodeId(1));
}

}  // namespace
}  // namespace vectron::gateway
