#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/random.h"
#include "placement/scheduler.h"
#include "placement/testing/catalog_fixture.h"

// Tests of shard placement for new collections.

namespace vectron::placement {
namespace {

using testing::ApplyOk;
using testing::ClusterOf;
using testing::Config;

constexpr TimePoint kNow{std::chrono::hours(1)};

class CollectionPlanTest : public ::testing::Test {
 protected:
  void Kill(uint64_t node) { dead_.insert(NodeId(node)); }

  StatusOr<std::vector<std::vector<NodeId>>> Plan(const CollectionConfig& config,
                                                  const SchedulerOptions& options = {}) {
    Liveness liveness(std::chrono::seconds(5));
    liveness.Reset(kNow - std::chrono::minutes(10));
    for (const auto& [node, info] : catalog_.nodes) {
      if (!dead_.contains(node)) liveness.OnRegister(node, kNow);
    }
    return PlanCollectionPlacement(config, ClusterView(catalog_, liveness, kNow, {}, {}), options);
  }

  Catalog catalog_ = ClusterOf(5);
  std::set<NodeId> dead_;
};

TEST_F(CollectionPlanTest, DefaultsToOneShard) {
  EXPECT_EQ(Plan(Config("a", /*shard_count=*/0, /*replication_factor=*/1))->size(), 1u);
  EXPECT_EQ(Plan(Config("a", 7, 1))->size(), 7u);
}

TEST_F(CollectionPlanTest, UsesFewerReplicasWhenWorkersAreMissing) {
  EXPECT_EQ((*Plan(Config("a", 1, 7)))[0].size(), 5u);
  catalog_ = ClusterOf(4);
  EXPECT_EQ((*Plan(Config("a", 1, 7)))[0].size(), 3u)
      << "four replicas tolerate no more failures than three";
  EXPECT_EQ((*Plan(Config("a", 1, 4)))[0].size(), 4u)
      << "an even replication factor is honored if there are enough workers";
  catalog_ = ClusterOf(2);
  EXPECT_EQ((*Plan(Config("a", 1, 3)))[0].size(), 1u);
}

// A collection that is created while a worker restarts, for example during a rolling upgrade, must
// not end up with a single replica per shard.
TEST_F(CollectionPlanTest, UnreachableWorkersGetReplicasIfAQuorumIsAlive) {
  catalog_ = ClusterOf(3);
  Kill(1);
  const auto plan = Plan(Config("a", 4, 3));
  ASSERT_TRUE(plan.ok()) << plan.status();
  for (const std::vector<NodeId>& nodes : *plan) {
    EXPECT_EQ(std::set(nodes.begin(), nodes.end()).size(), 3u);
    EXPECT_NE(nodes[0], NodeId(1)) << "the first replica is the initial leader";
  }
  EXPECT_EQ((*Plan(Config("a", 1, 2)))[0], (std::vector{NodeId(2), NodeId(3)}));
  Kill(2);
  EXPECT_EQ((*Plan(Config("a", 1, 3)))[0], std::vector{NodeId(3)})
      << "three replicas would have no quorum";
  catalog_.nodes.at(NodeId(2)).state = cluster::NodeState::kRemoved;
  dead_ = {NodeId(2)};
  EXPECT_EQ((*Plan(Config("a", 1, 3)))[0].size(), 1u) << "a removed node never returns";
}

TEST_F(CollectionPlanTest, ErrorsDescribeWhatIsMissing) {
  const auto full = Plan(Config("a", 9, 1), {.replicas_per_worker_max = 1});
  EXPECT_EQ(ReasonOf(full.status()), Reason::kTooManyShards);
  EXPECT_TRUE(Plan(Config("a", 10, 1), {.replicas_per_worker_max = 2}).ok());
  for (uint64_t node = 1; node <= 5; ++node) Kill(node);
  const auto dead = Plan(Config("a", 1, 1));
  EXPECT_EQ(ReasonOf(dead.status()), Reason::kUnavailable);
  EXPECT_EQ(dead.status().message(), "none of the cluster's workers is alive");
  for (auto& [node, info] : catalog_.nodes) info.roles.worker = false;
  EXPECT_EQ(Plan(Config("a", 1, 1)).status().message(), "the cluster has no worker yet");
}

// The error must not be retryable, because waiting does not help.
TEST_F(CollectionPlanTest, FailsPermanentlyWhenAllWorkersAreDraining) {
  for (auto& [node, info] : catalog_.nodes) info.state = cluster::NodeState::kDraining;
  const Status drained = Plan(Config("a", 1, 1)).status();
  EXPECT_EQ(ReasonOf(drained), Reason::kInvalidArgument);
  EXPECT_NE(drained.message().find("all workers are draining"), std::string::npos) << drained;
  catalog_.nodes.at(NodeId(4)).state = cluster::NodeState::kUp;
  EXPECT_EQ((*Plan(Config("a", 1, 3)))[0], std::vector{NodeId(4)});
}

TEST_F(CollectionPlanTest, NewReplicasGoToLeastLoadedWorkers) {
  catalog_ = ClusterOf(4);
  const NodeId first(1);
  ApplyOk(commands::CreateCollection({Config("old")},
                                     {{first}, {first}, {first}, {NodeId(2)}, {NodeId(2)}}),
          &catalog_);
  ApplyOk(commands::SetNodeState(NodeId(4), cluster::NodeState::kDraining), &catalog_);
  const auto plan = Plan(Config("a", 4, 1));
  ASSERT_TRUE(plan.ok());
  std::map<NodeId, size_t> load;
  for (const auto& nodes : *plan) ++load[nodes[0]];
  EXPECT_EQ(load[first], 0u);
  EXPECT_EQ(load[NodeId(2)], 1u);
  EXPECT_EQ(load[NodeId(3)], 3u);
}

// Checks these invariants in random clusters:
// - A shard's replicas are on distinct workers and are spread over the available zones.
// - A majority of a shard's replicas are on live workers. All are, if enough workers are alive.
// - Without zones, the replica counts of the live workers differ by at most 1.
TEST_F(CollectionPlanTest, RandomPlacementsSatisfyInvariants) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    catalog_ = ClusterOf(1 + random.Below(12));
    dead_.clear();
    const uint64_t zone_count = random.Below(5);  // 0: no labels
    std::set<std::string> zones;
    for (auto& [node, info] : catalog_.nodes) {
      if (random.Below(5) == 0) Kill(node.value());
      if (zone_count == 0) continue;
      info.labels = {{"disk", "ssd"}, {"zone", std::to_string(random.Below(zone_count))}};
      if (!dead_.contains(node)) zones.insert(info.labels[1].second);
    }
    const size_t alive = catalog_.nodes.size() - dead_.size();
    const CollectionConfig config = Config("a", static_cast<uint32_t>(random.Below(20)),
                                           static_cast<uint32_t>(1 + random.Below(5)));
    const auto plan = Plan(config);
    ASSERT_EQ(plan.ok(), alive > 0) << "seed " << seed;
    if (!plan.ok()) continue;
    ASSERT_EQ(plan->size(), std::max(config.shard_count, 1u));
    std::map<NodeId, size_t> load;
    for (const std::vector<NodeId>& nodes : *plan) {
      ASSERT_GE(nodes.size(), AchievableReplicaCount(config.replication_factor, alive));
      ASSERT_LE(nodes.size(), config.replication_factor);
      ASSERT_EQ(std::set(nodes.begin(), nodes.end()).size(), nodes.size()) << "seed " << seed;
      std::set<std::string> used;
      size_t live = 0;
      for (const NodeId node : nodes) {
        live += dead_.contains(node) ? 0 : 1;
        ++load[node];
        if (zone_count > 0) used.insert(catalog_.nodes.at(node).labels[1].second);
      }
      ASSERT_GT(2 * live, nodes.size()) << "seed " << seed;
      if (alive >= config.replication_factor) {
        ASSERT_EQ(live, nodes.size()) << "seed " << seed;
      }
      if (zone_count > 0) {
        ASSERT_GE(used.size(), std::min<size_t>(zones.size(), live)) << "seed " << seed;
      }
    }
    if (zone_count > 0) continue;
    size_t max_count = 0;
    size_t min_count = SIZE_MAX;
    for (const auto& [node, info] : catalog_.nodes) {
      if (dead_.contains(node)) continue;
      max_count = std::max(max_count, load[node]);
      min_count = std::min(min_count, load[node]);
    }
    ASSERT_LE(max_count - min_count, 1u) << "seed " << seed;
  }
}

}  // namespace
}  // namespace vectron::placement
