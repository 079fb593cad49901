#include "placement/resharding_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "model/tenant.h"
#include "placement/catalog_codec.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

using ::testing::HasSubstr;

constexpr uint64_t kGiB = uint64_t{1} << 30;

// One collection with one replica per shard, on workers that are as healthy as they report. The
// data is spread evenly over the hashes, unless `tenant_` has all of it.
class ReshardingPlannerTest : public ::testing::Test {
 protected:
  void Create(std::vector<uint64_t> capacities, uint32_t shard_count = 1) {
    capacities_ = std::move(capacities);
    catalog_ = testing::ClusterOf(capacities_.size());
    CollectionConfig config = testing::Config("a", shard_count);
    config.is_multitenant = !tenant_.empty();
    Apply(commands::CreateCollection({config}, std::vector(shard_count, std::vector{NodeId(1)})));
  }
  void Apply(const Command& command) { testing::ApplyOk(command, &catalog_); }
  const cluster::CollectionInfo& collection() const { return catalog_.collections.at("a"); }

  cluster::ReplicaReport ReportOf(const cluster::ShardInfo& shard, ReplicaId replica) const {
    cluster::ReplicaReport report{shard.id, replica, true, Term(1), shard.epoch.conf_version, {}};
    report.stats.point_count = 1'000;
    report.stats.unindexed_vector_count = unindexed_count_;
    report.stats.index_bytes =
        static_cast<uint64_t>(shard.range.Fraction() * static_cast<double>(data_bytes_));
    report.stats.shrinkable_index_bytes = can_shrink_ ? report.stats.index_bytes / 10 * 9 : 0;
    report.fence_version = collection().fence_version();
    report.is_warm = true;
    if (!tenant_.empty()) {
      const HashRange hashes = TenantRange(tenant_).Intersection(shard.range);
      report.hash_quantiles = {hashes.first, std::midpoint(hashes.first, hashes.last), hashes.last};
    }
    if (collection().IsTarget(shard.id)) {
      report.is_filled = collection().resharding->is_switching;
      report.stats.unindexed_vector_count = target_unindexed_count_;
    } else if (collection().IsSource(shard.id)) {
      report.feed = {collection().resharding->targets[0].id, /*has_caught_up=*/true};
    }
    return report;
  }

  ClusterView CurrentView() {
    Liveness& liveness = liveness_.emplace(std::chrono::seconds(3));
    TimePoint now;
    for (int second = 0; second < 10; ++second) {
      now += std::chrono::seconds(1);
      for (uint64_t node = 1; node <= capacities_.size(); ++node) {
        cluster::HeartbeatRequest heartbeat{NodeId(node), catalog_.map_version, {}};
        heartbeat.resources = {capacities_[node - 1], other_bytes_, 1'000 * kGiB};
        heartbeat.resources.memory_reclaimable_bytes = can_shrink_ ? other_bytes_ : 0;
        for (const cluster::ShardInfo* shard : collection().AllShards()) {
          if (shard->replicas[0].node != heartbeat.node) continue;
          heartbeat.replicas.push_back(ReportOf(*shard, shard->replicas[0].replica));
          heartbeat.resources.memory_used_bytes += heartbeat.replicas.back().stats.index_bytes;
        }
        liveness.OnHeartbeat(heartbeat, now);
      }
    }
    return ClusterView(catalog_, liveness, now, {NodeId(1), Term(1)}, {});
  }
  Plan CurrentPlan() { return MakePlan(CurrentView(), {}, {}); }

  // Commits the planned steps until there are none. Returns the number of shards.
  size_t Settle() {
    for (int i = 0; i < 100; ++i) {
      pb::UpdateReplicas update = CurrentPlan().update;
      if (update.begun().empty() && update.advanced().empty()) return collection().shards.size();
      update.clear_changes();
      Apply(commands::UpdateReplicas(update));
    }
    return 0;
  }

  Catalog catalog_;
  std::optional<Liveness> liveness_;  // The latest view points into it.
  std::string tenant_;
  std::vector<uint64_t> capacities_;
  uint64_t data_bytes_ = 0;
  uint64_t other_bytes_ = 0;  // What else each node has in memory.
  bool can_shrink_ = false;   // Whether that is idle, and the data has a smaller kind of index.
  uint64_t unindexed_count_ = 0;
  uint64_t target_unindexed_count_ = 0;
};

TEST_F(ReshardingPlannerTest, ShardsFollowTheDataWithoutFlapping) {
  Create({64 * kGiB, 64 * kGiB, 64 * kGiB});
  const std::pair<uint64_t, size_t> steps[] = {{15, 1}, {17, 2}, {15, 2}, {5, 2}, {3, 1}, {5, 1}};
  for (const auto& [gib, shard_count] : steps) {
    data_bytes_ = gib * kGiB;
    EXPECT_EQ(Settle(), shard_count) << gib << " GiB";
  }
}

TEST_F(ReshardingPlannerTest, RequestedCountIsReachedAndBecomesTheMinimum) {
  Create({64 * kGiB});
  for (const uint32_t count : {3u, 20u, 7u, 2u}) {
    Apply(commands::RequestShardCount("a", count));
    ASSERT_EQ(Settle(), count);
    for (size_t i = 0; i < count; ++i) {
      EXPECT_EQ(collection().shards[i].range, SplitHashSpace(count)[i]);
    }
    EXPECT_EQ(collection().config.shard_count, count);
  }
}

TEST_F(ReshardingPlannerTest, SplitWaitsForRoomAndSaysSo) {
  Create({8 * kGiB});
  data_bytes_ = 5 * kGiB;
  EXPECT_EQ(Settle(), 1u);
  EXPECT_THAT(CurrentPlan().reshardings.at(0).blocked_reason(), HasSubstr("no room"));
}

TEST_F(ReshardingPlannerTest, OnlyARequestedSplitTakesMemoryThatMustBeReclaimed) {
  Create({8 * kGiB});
  data_bytes_ = 4 * kGiB;
  other_bytes_ = 3 * kGiB / 2;
  can_shrink_ = true;
  EXPECT_THAT(CurrentPlan().update.begun(), ::testing::IsEmpty());
  Apply(commands::RequestShardCount("a", 2));
  EXPECT_EQ(CurrentPlan().update.begun_size(), 1);
  can_shrink_ = false;
  EXPECT_THAT(CurrentPlan().update.begun(), ::testing::IsEmpty());
}

TEST_F(ReshardingPlannerTest, SingleWorkerSplitsOnlyAfterALoad) {
  Create({8 * kGiB});
  data_bytes_ = 2 * kGiB;
  unindexed_count_ = 30'000;
  EXPECT_EQ(Settle(), 1u);
  unindexed_count_ = 0;
  EXPECT_EQ(Settle(), 2u);
}

TEST_F(ReshardingPlannerTest, SeveralWorkersSplitDuringALoad) {
  Create({8 * kGiB, 8 * kGiB});
  data_bytes_ = 2 * kGiB;
  unindexed_count_ = 30'000;
  EXPECT_EQ(Settle(), 2u);
}

TEST_F(ReshardingPlannerTest, TargetsGoToTheLargerWorker) {
  Create({8 * kGiB, 8 * kGiB, 64 * kGiB});
  data_bytes_ = 2 * kGiB;
  ASSERT_EQ(Settle(), 2u);
  for (const cluster::ShardInfo& shard : collection().shards) {
    EXPECT_EQ(shard.replicas[0].node, NodeId(3));
  }
}

TEST_F(ReshardingPlannerTest, SwitchWaitsForTheIndexesAndAbortsIfMemoryRunsShort) {
  Create({8 * kGiB});
  data_bytes_ = 2 * kGiB;
  target_unindexed_count_ = 100'000;
  EXPECT_EQ(Settle(), 1u);
  ASSERT_TRUE(collection().resharding.has_value());
  other_bytes_ = 7 * kGiB / 2;
  EXPECT_EQ(StepOf(CurrentPlan().update.advanced().at(0)).value(), ReshardingStep::kAbort);
}

TEST_F(ReshardingPlannerTest, CancellingAbortsOnlyBeforeTheSwitch) {
  Create({64 * kGiB});
  for (const size_t step_count : {1, 2}) {
    Apply(commands::RequestShardCount("a", 2));
    for (size_t i = 0; i < step_count; ++i) Apply(commands::UpdateReplicas(CurrentPlan().update));
    Apply(commands::RequestShardCount("a", 0));
    EXPECT_EQ(collection().resharding.has_value(), step_count == 2);
  }
}

TEST_F(ReshardingPlannerTest, EqualShardsAreRefusedOnceATenantSwitchesToSeveral) {
  tenant_ = "large";
  Create({8 * kGiB});
  data_bytes_ = 2 * kGiB;
  for (const std::string_view step : {"begin", "switch", "publish"}) {
    Apply(commands::UpdateReplicas(CurrentPlan().update));
    ASSERT_EQ(collection().shards.size(), step == "publish" ? 2u : 1u);
    const Status status = CheckShardCountFits(CurrentView(), collection(), 16);
    EXPECT_THAT(status.ToString(), HasSubstr(step == "begin" ? "OK" : "a large tenant")) << step;
  }
}

}  // namespace
}  // namespace vectron::placement
