#include "placement/dropped_collections.h"

#include <gtest/gtest.h>

#include "placement/commands.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

constexpr uint64_t kGibibyte = uint64_t{1} << 30;

class DroppedCollectionsTest : public ::testing::Test {
 protected:
  DroppedCollectionsTest() {
    const std::vector<cluster::NodeInfo> nodes = {{NodeId(1), StoreId(1)}, {NodeId(2), StoreId(2)}};
    Apply(commands::InitCluster("cluster", nodes, 1));
    liveness_.Reset(kNow);
  }

  void Apply(const Command& command) { ASSERT_TRUE(ApplyCommand(command, &catalog_).ok()); }
  void CreateAndDrop(const std::string& name, NodeId node,
                     const cluster::DroppedCollection::Record& record) {
    Apply(commands::CreateCollection({testing::Config(name, 1, 1)}, {{node}}));
    Command drop = commands::DropCollection(name);
    drop.mutable_keep_dropped()->set_dropped_at_ms(record.dropped_at_ms);
    drop.mutable_keep_dropped()->set_point_count(record.point_count);
    drop.mutable_keep_dropped()->set_size_bytes(record.size_bytes);
    Apply(drop);
  }
  void ReportFreeDisk(NodeId node, uint64_t bytes) {
    liveness_.OnHeartbeat(
        {.node = node, .resources = {.memory_capacity_bytes = kGibibyte, .disk_free_bytes = bytes}},
        kNow);
  }
  // Plans and applies the purges, and returns the names of their collections.
  std::vector<std::string> Purge(std::optional<int64_t> cutoff_ms = std::nullopt) {
    std::vector<std::string> names;
    pb::UpdateReplicas update;
    const ClusterView view(catalog_, liveness_, kNow, {NodeId(1)}, {});
    for (const PlannedPurge& purge : PlanPurges(view, cutoff_ms)) {
      names.push_back(purge.collection->config.name);
      update.add_purged(purge.collection->id.value());
    }
    Apply(commands::UpdateReplicas(update));
    return names;
  }

  using Names = std::vector<std::string>;
  static constexpr TimePoint kNow{std::chrono::hours(1)};
  Catalog catalog_;
  Liveness liveness_{std::chrono::seconds(5)};
};

TEST_F(DroppedCollectionsTest, ReplicasAreRemovedOnlyWhenTheTimeIsCertainlyUp) {
  CreateAndDrop("old", NodeId(1), {.dropped_at_ms = 100});
  CreateAndDrop("new", NodeId(1), {.dropped_at_ms = 200});
  EXPECT_EQ(Purge(std::nullopt), Names());
  EXPECT_TRUE(catalog_.tombstones.empty());
  EXPECT_EQ(Purge(199), Names{"old"});
  EXPECT_EQ(catalog_.tombstones.size(), 1u);
}

TEST_F(DroppedCollectionsTest, ManySmallOnesDisplaceNeitherALargeOneNorTheNewest) {
  CreateAndDrop("large", NodeId(1), {.point_count = 1'000'000});
  for (size_t i = 0; i < 3 * kDroppedCollectionsMax; ++i) {
    CreateAndDrop(std::to_string(i), NodeId(1), {.point_count = 1'000 - i});
    Purge();
    ASSERT_LE(catalog_.dropped.size(), kDroppedCollectionsMax);
    ASSERT_EQ(catalog_.dropped.back().collection.config.name, std::to_string(i));
  }
  EXPECT_EQ(catalog_.dropped.front().collection.config.name, "large");
}

TEST_F(DroppedCollectionsTest, AShortDiskPurgesTheOldestOnItsNodeUntilThereIsRoom) {
  CreateAndDrop("elsewhere", NodeId(2), {.size_bytes = kGibibyte});
  for (const char* name : {"first", "second", "third"})
    CreateAndDrop(name, NodeId(1), {.size_bytes = kGibibyte / 4});
  ReportFreeDisk(NodeId(1), kDiskBytesBesideDroppedMin);
  EXPECT_EQ(Purge(), Names());
  ReportFreeDisk(NodeId(1), kDiskBytesBesideDroppedMin - kGibibyte / 3);
  EXPECT_EQ(Purge(), (Names{"first", "second"}));
  EXPECT_EQ(Purge(), Names()) << "the node has not deleted those yet";
}

TEST_F(DroppedCollectionsTest, OneWithoutAnyReplicaIsPurged) {
  CreateAndDrop("kept", NodeId(1), {});
  CreateAndDrop("lost", NodeId(2), {});
  Apply(commands::SetNodeState(NodeId(2), cluster::NodeState::kRemoved));
  EXPECT_EQ(Purge(), Names{"lost"});
}

}  // namespace
}  // namespace vectron::placement
