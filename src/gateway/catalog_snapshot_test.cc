#include <gtest/gtest.h>

#include "gateway/batch_write.h"
#include "gateway/testing/gateway_fixture.h"

namespace vectron::gateway {
namespace {

// Creates the collections "blue" and "green". Requests use kName, which starts as an alias of
// "blue". The gateway's watch on the cluster map is paused, so its cached map becomes stale. A
// fenced shard rejects requests that were routed with a stale map (model/fence.h).
class StaleGatewayTest : public GatewayFixture {
 protected:
  void SetUp() override {
    GatewayFixture::SetUp();
    for (const char* name : {"blue", "green"}) {
      CollectionConfig config = Config(2);
      config.name = name;
      Create(config);
    }
    cluster_.HoldWatchers();
    cluster_.EditMap([](auto& map) { map.collections.at("blue").aliases = {kName}; });
    ASSERT_EQ(List(), OkStatus());
  }
  void TearDown() override { cluster_.ReleaseWatchers(); }

  // Also refreshes the gateway's map.
  Status List() {
    return Await<std::vector<cluster::CollectionInfo>>(
               [&](auto done) { gateway_->ListCollections(kNoDeadline, std::move(done)); })
        .status();
  }
  Status Find() {
    return Await<cluster::CollectionInfo>(
               [&](auto done) { gateway_->FindCollection(kName, {}, std::move(done)); })
        .status();
  }
  StatusOr<SearchResult> QueryNearPoint(uint64_t id) {
    QueryTree tree;
    tree.query = NearestQuery{PointId(id)};
    return Await<SearchResult>(
        [&](auto done) { gateway_->Query(kName, {tree}, {}, {}, std::move(done)); });
  }

  ShardId BlueShard(size_t number) { return cluster_.Info("blue").shards[number].id; }
  void FenceBlue() {
    for (const size_t number : {0, 1}) cluster_.FenceShard(BlueShard(number));
  }
  // Publishes a cluster map in which a metadata change to "blue" is pending.
  void BeginChange(FenceScope scope) {
    cluster_.EditMap([&](cluster::ClusterMap& map) {
      cluster::CollectionInfo& blue = map.collections.at("blue");
      blue.pending_change_scope = scope;
      const uint64_t version = map.version + 1;
      for (cluster::ShardInfo& shard : blue.shards) {
        shard.fence = {scope == FenceScope::kAliases ? 0 : version, version};
      }
    });
  }
  void MoveAlias() {
    cluster_.EditMap([](auto& map) {
      map.collections.at("green").aliases = std::exchange(map.collections.at("blue").aliases, {});
    });
  }
  void FenceAndMoveAlias() {
    FenceBlue();
    MoveAlias();
  }
  void SetQueryLimit(uint64_t limit) {
    FenceBlue();
    cluster_.EditMap([&](auto& map) {
      model::StrictMode& mode = map.collections.at("blue").attributes.strict_mode;
      mode.set_enabled(true);
      mode.set_max_query_limit(limit);
    });
  }
  size_t PointCountIn(const std::string& name) {
    const cluster::CollectionInfo info = cluster_.Info(name);
    return cluster_.IdsOnShard(info.shards[0].id).size() +
           cluster_.IdsOnShard(info.shards[1].id).size();
  }
};

TEST_F(StaleGatewayTest, WriteRejectedByFenceIsRetriedOnNewAliasTarget) {
  FenceAndMoveAlias();
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(PointCountIn("blue"), 0u);
  EXPECT_EQ(PointCountIn("green"), 20u);
}

TEST_F(StaleGatewayTest, WriteAcceptedByOneShardFinishesOnOldAliasTarget) {
  cluster_.FenceShard(BlueShard(0));
  MoveAlias();
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(PointCountIn("blue"), 20u);
  EXPECT_EQ(PointCountIn("green"), 0u);
}

TEST_F(StaleGatewayTest, CachedMapWithPendingChangeIsRefreshedBeforeUse) {
  FenceBlue();
  cluster_.EditMap(
      [](auto& map) { map.collections.at("blue").pending_change_scope = FenceScope::kAliases; });
  EXPECT_EQ(Write(PointsOnLine(0, 5))->status, OkStatus());
  MoveAlias();
  EXPECT_EQ(Count(), 0u);
  EXPECT_EQ(PointCountIn("blue"), 5u);
}

TEST_F(StaleGatewayTest, BatchStaysInOneCollection) {
  int step = 0;
  const auto result = Await<BatchResult>([&](auto done) {
    RunWrites(gateway_.get(), kName, {.writes = {{PointsOnLine(0, 10)}, {PointsOnLine(10, 10)}}},
              {}, std::move(done), [&](Callback<MergedWriteResult> on_written) {
                // The first step is the attempt to be atomic.
                if (++step == 3) FenceAndMoveAlias();
                EXPECT_EQ(List(), OkStatus());
                return on_written;
              });
  });
  EXPECT_EQ(result->status, OkStatus());
  EXPECT_EQ(PointCountIn("blue"), 20u);
}

TEST_F(StaleGatewayTest, MultiStageQueryStaysInOneCollection) {
  ASSERT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  cluster_.AfterRead(BlueShard(0), [&] { FenceAndMoveAlias(); });
  const uint64_t id = cluster_.IdsOnShard(BlueShard(0)).front().number();
  EXPECT_EQ(QueryNearPoint(id)->results[0].size(), 10u);
  EXPECT_EQ(ReasonOf(QueryNearPoint(id).status()), Reason::kPointNotFound);
}

TEST_F(StaleGatewayTest, EnablingAndDisablingStrictModeApplyImmediately) {
  ASSERT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  const std::function<Status()> reads[] = {[&] { return QueryNearPoint(1).status(); },
                                           [&] { return Scroll({.limit = 10}).status(); }};
  for (const auto& read : reads) {
    SetQueryLimit(2);
    EXPECT_EQ(ReasonOf(read()), Reason::kInvalidArgument);
    SetQueryLimit(100);
    EXPECT_EQ(read(), OkStatus());
  }
}

TEST_F(StaleGatewayTest, WithoutPlacementDriverRequestsSucceedUntilShardsAreFenced) {
  cluster_.FailGetMap(MakeError(Reason::kUnavailable, "down"));
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(QueryNearPoint(1).status(), OkStatus());
  EXPECT_EQ(Find(), OkStatus());
  EXPECT_EQ(ReasonOf(Write(UpsertPoints{{MakePoint(1, {1})}}).status()), Reason::kInvalidArgument);
  FenceAndMoveAlias();
  for (const Status& status :
       {Write(PointsOnLine(20, 5)).status(), QueryNearPoint(1).status(), Find(), List()}) {
    EXPECT_EQ(ReasonOf(status), Reason::kUnavailable) << status;
  }
  EXPECT_EQ(PointCountIn("blue"), 20u);
}

TEST_F(StaleGatewayTest, PointsStayAvailableWhenPlacementDriverStopsDuringSettingsChange) {
  FenceBlue();
  BeginChange(FenceScope::kSettings);
  cluster_.StopPlacementDriver();
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(QueryNearPoint(1).status(), OkStatus());
  EXPECT_EQ(Count(), 20u);
  EXPECT_EQ(ReasonOf(Find()), Reason::kUnavailable);  // The settings may be outdated.
}

// A settings change fences the shards twice: before it commits and again afterwards.
TEST_F(StaleGatewayTest, SecondFenceRejectsWritesThatUseOldSettings) {
  FenceBlue();
  BeginChange(FenceScope::kSettings);
  cluster_.StopPlacementDriver();
  ASSERT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  FenceBlue();
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(20, 5)).status()), Reason::kUnavailable);
  EXPECT_EQ(PointCountIn("blue"), 20u);
}

TEST_F(StaleGatewayTest, PendingAliasChangeBlocksRequestsOnlyOnceEveryShardIsFenced) {
  cluster_.FenceShard(BlueShard(0));
  BeginChange(FenceScope::kAliases);
  cluster_.StopPlacementDriver();
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(QueryNearPoint(1).status(), OkStatus());
  EXPECT_EQ(Find(), OkStatus());
  cluster_.FenceShard(BlueShard(1));
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(20, 5)).status()), Reason::kUnavailable);
  EXPECT_EQ(PointCountIn("blue"), 20u);
}

TEST_F(StaleGatewayTest, GetsAliasChangeFromPeersWhilePlacementDriverIsDown) {
  FenceAndMoveAlias();
  cluster_.StopPlacementDriver();
  EXPECT_EQ(Write(PointsOnLine(0, 20))->status, OkStatus());
  EXPECT_EQ(PointCountIn("green"), 20u);
}

}  // namespace
}  // namespace vectron::gateway
