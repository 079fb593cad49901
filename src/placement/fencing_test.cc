#include "placement/fencing.h"

#include <gtest/gtest.h>

#include "placement/catalog_codec.h"
#include "placement/testing/catalog_fixture.h"

// A collection's fence is the minimum cluster map version that its shards accept in a request. It
// is raised before a change that would make cached metadata stale (see model/fence.h).

namespace vectron::placement {
namespace {

class FencingTest : public ::testing::Test {
 protected:
  FencingTest() {
    for (const char* name : {"blue", "green"}) {
      testing::ApplyOk(commands::CreateCollection({testing::Config(name)}, {{NodeId(1)}}),
                       &catalog_);
    }
    testing::ApplyOk(PointAliasAt("blue"), &catalog_);
  }

  static Command PointAliasAt(const std::string& name) {
    return commands::ChangeAliases({{{"live", name}}});
  }

  FenceScopes FencesRequiredBy(const Command& command) const {
    Catalog changed = catalog_;
    testing::ApplyOk(command, &changed);
    return RequiredFences(catalog_, changed);
  }
  // Applies the command. The catalog and the command are first encoded and decoded, to check that
  // serialization preserves the fences.
  Status Commit(Command command, const std::optional<FenceVersions>& fences = {}) {
    if (fences.has_value()) command = commands::WithEnforcedFences(std::move(command), *fences);
    catalog_ = DecodeCheckpoint(EncodeCheckpoint({LogIndex(1), catalog_, {}}))->catalog;
    return ApplyCommand(*DecodeCommand(EncodeCommand(command)), &catalog_).status();
  }
  FenceVersions Raise(const FenceScopes& scopes) {
    EXPECT_EQ(Commit(commands::RaiseFences(scopes)), OkStatus());
    return *CheckFencesRaised(scopes, catalog_);
  }

  const FenceScopes drop_scope_ = {{"blue", FenceScope::kAll}};
  const FenceScopes alias_scope_ = {{"blue", FenceScope::kAliases}};
  const FenceScopes settings_scope_ = {{"blue", FenceScope::kSettings}};
  Catalog catalog_ = testing::ClusterOf(1);
};

TEST_F(FencingTest, OnlyChangesThatInvalidateCachesNeedFences) {
  const CollectionConfig& config = catalog_.collections.at("blue").config;
  EXPECT_EQ(FencesRequiredBy(commands::DropCollection("blue")), drop_scope_);
  EXPECT_EQ(FencesRequiredBy(commands::SetPayloadIndex({"blue", "f", PayloadIndex{}})),
            settings_scope_);
  EXPECT_EQ(FencesRequiredBy(commands::ChangeSettings({{config}, {config, {R"({"k":1})"}}})),
            settings_scope_);
  EXPECT_EQ(FencesRequiredBy(PointAliasAt("green")), alias_scope_);
  EXPECT_TRUE(FencesRequiredBy(commands::ChangeAliases({{{"new", "blue"}}})).empty());
  EXPECT_TRUE(FencesRequiredBy(commands::SetReplicationFactor("blue", 3)).empty());
}

TEST_F(FencingTest, FenceIsValidForOneChangeWithinItsScope) {
  EXPECT_EQ(ReasonOf(Commit(PointAliasAt("green"), FenceVersions())), Reason::kStaleEpoch);
  const FenceVersions fences = Raise(alias_scope_);
  EXPECT_EQ(ReasonOf(Commit(commands::DropCollection("blue"), fences)), Reason::kStaleEpoch);
  EXPECT_EQ(Commit(PointAliasAt("green"), fences), OkStatus());
  EXPECT_EQ(catalog_.collections.at("blue").pending_change_scope, FenceScope::kNone);
  EXPECT_EQ(ReasonOf(Commit(PointAliasAt("blue"), fences)), Reason::kStaleEpoch);
}

TEST_F(FencingTest, SettingsChangeRaisesTheFenceAgainWhenItCommits) {
  const Command index = commands::SetPayloadIndex({"blue", "f", PayloadIndex{}});
  EXPECT_EQ(ReasonOf(Commit(index, Raise(alias_scope_))), Reason::kStaleEpoch);
  const FenceVersions fences = Raise(settings_scope_);
  EXPECT_EQ(catalog_.collections.at("blue").pending_change_scope, FenceScope::kAliasesAndSettings);
  EXPECT_EQ(ReasonOf(Commit(commands::DropCollection("blue"), fences)), Reason::kStaleEpoch);
  const CatalogLookup lookup_before_commit{catalog_.map_version};
  ASSERT_EQ(Commit(index, fences), OkStatus());
  const Fence& fence = catalog_.collections.at("blue").shards[0].fence;
  EXPECT_FALSE(fence.Admits(lookup_before_commit));
  EXPECT_TRUE(fence.Admits({catalog_.map_version}));
}

TEST_F(FencingTest, WorkersEnforceTheFenceWhenMostDisksAreFull) {
  cluster::ShardInfo shard;
  shard.fence = {7, 7};
  for (uint64_t id = 1; id <= 3; ++id) shard.replicas.push_back({ReplicaId(id), NodeId(id)});
  Liveness liveness(std::chrono::seconds(5));
  const auto is_enforced_after_heartbeat = [&](uint64_t node, uint64_t map_version, bool is_full) {
    liveness.OnHeartbeat({NodeId(node), map_version, {}, {}, is_full}, TimePoint());
    return EnforcesFence(shard, liveness);
  };
  EXPECT_FALSE(is_enforced_after_heartbeat(1, 7, true));
  EXPECT_FALSE(is_enforced_after_heartbeat(2, 7, false));
  // Nodes 2 and 3 have free space and form a quorum, so the shard must commit the fence to its log.
  EXPECT_FALSE(is_enforced_after_heartbeat(3, 7, false));
  // With two full disks, the shard cannot commit. It is enough that every worker has map version 7.
  EXPECT_TRUE(is_enforced_after_heartbeat(2, 7, true));
  // Node 3 now reports a map from before the fence, so it would admit outdated requests.
  EXPECT_FALSE(is_enforced_after_heartbeat(3, 6, false));
}

TEST_F(FencingTest, LateCommandsOfAnAbortedChangeHaveNoEffect) {
  const FenceVersions aborted = Raise(drop_scope_);
  ASSERT_EQ(Commit(commands::AbortChanges(aborted)), OkStatus());
  EXPECT_EQ(ReasonOf(Commit(commands::DropCollection("blue"), aborted)), Reason::kStaleEpoch);
  const FenceVersions current = Raise(drop_scope_);
  EXPECT_EQ(ReasonOf(Commit(commands::DropCollection("blue"), aborted)), Reason::kStaleEpoch);
  ASSERT_EQ(Commit(commands::AbortChanges(aborted)), OkStatus());
  EXPECT_EQ(Commit(commands::DropCollection("blue"), current), OkStatus());
}

TEST_F(FencingTest, PublishingARestoreFencesOnlyTheCollectionThatItReplaces) {
  const std::string staging = MakeStagingName(1);
  testing::ApplyOk(commands::CreateCollection({testing::Config(staging)}, {{NodeId(1)}}),
                   &catalog_);
  const CollectionId id = catalog_.collections.at(staging).id;
  EXPECT_TRUE(FencesRequiredBy(commands::DropCollection(staging)).empty());
  EXPECT_TRUE(FencesRequiredBy(commands::PublishCollection({staging, id, "red"})).empty());
  EXPECT_EQ(ReasonOf(Commit(commands::PublishCollection({staging, id, "live"}))),
            Reason::kInvalidArgument);
  cluster::PublishCollection publish{staging, id, "blue", {}, {"new", "green", "blue", "new"}};
  EXPECT_EQ(ReasonOf(Commit(commands::PublishCollection(publish))), Reason::kCollectionExists);

  publish.replace = true;
  ASSERT_EQ(FencesRequiredBy(commands::PublishCollection(publish)), drop_scope_);
  ASSERT_EQ(Commit(commands::PublishCollection(publish), Raise(drop_scope_)), OkStatus());
  EXPECT_FALSE(catalog_.collections.contains(staging));
  EXPECT_EQ(catalog_.collections.at("blue").id, id);
  EXPECT_EQ(catalog_.collections.at("blue").aliases, (std::vector<std::string>{"live", "new"}));
  EXPECT_EQ(catalog_.tombstones.size(), 1u);

  const uint64_t version = catalog_.map_version;
  EXPECT_EQ(Commit(commands::PublishCollection(publish), FenceVersions()), OkStatus());
  EXPECT_EQ(catalog_.map_version, version);
}

}  // namespace
}  // namespace vectron::placement
