#include "placement/catalog.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "cluster/catalog_proto.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

using cluster::NodeState;
using cluster::ReplicaState;
using cluster::ShardReplica;
using testing::ApplyOk;
using testing::ClusterOf;
using testing::Config;
using testing::InitialMembers;
using testing::Registration;

// The catalog is the placement driver's replicated state. A store id identifies a node's
// data directory.

Reason FailureReason(const Command& command, Catalog* catalog) {
  const Catalog before = *catalog;
  const auto result = ApplyCommand(command, catalog);
  EXPECT_FALSE(result.ok());
  EXPECT_EQ(*catalog, before) << "a failed command must not modify the catalog";
  return ReasonOf(result.status());
}

std::string FailureMessage(const Command& command, Catalog* catalog) {
  return std::string(ApplyCommand(command, catalog).status().message());
}

TEST(CatalogTest, SecondInitClusterIsANoOp) {
  Catalog catalog = ClusterOf(1);
  const Catalog before = catalog;
  ASSERT_TRUE(ApplyCommand(commands::InitCluster("c2", InitialMembers(3), 1), &catalog).ok());
  EXPECT_EQ(catalog, before);
  EXPECT_EQ(catalog.cluster_id, "c1");
}

TEST(CatalogTest, InitClusterRegistersInitialMembersAndPlacementGroup) {
  Catalog catalog;
  ApplyOk(commands::InitCluster("c1", InitialMembers(6), 5), &catalog);
  EXPECT_EQ(catalog.nodes.size(), 6u);
  EXPECT_EQ(catalog.next_node, NodeId(7));
  EXPECT_EQ(catalog.placement.conf_version, 1u);
  ASSERT_EQ(catalog.placement.replicas.size(), 5u);
  EXPECT_EQ(catalog.placement.replicas[4], (ShardReplica{ReplicaId(5), NodeId(5)}));
  EXPECT_EQ(catalog.placement_size, 5u) << "must override the default size of three";
  EXPECT_GT(catalog.next_replica, ReplicaId(5));
}

TEST(CatalogTest, RejectsCommandsBeforeInitAndInvalidInit) {
  Catalog catalog;
  EXPECT_EQ(FailureReason(commands::RegisterNode({}), &catalog), Reason::kInternal);
  EXPECT_EQ(FailureReason(commands::CreateCollection({Config("a")}, {{NodeId(1)}}), &catalog),
            Reason::kInternal);
  EXPECT_EQ(FailureReason(commands::InitCluster("", {}, 1), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(commands::InitCluster("c1", {}, 0), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(commands::InitCluster("c1", InitialMembers(2), 3), &catalog),
            Reason::kInvalidArgument);
  std::vector<cluster::NodeInfo> duplicates = InitialMembers(2);
  duplicates[1].node = NodeId(1);
  EXPECT_EQ(FailureReason(commands::InitCluster("c1", duplicates, 1), &catalog),
            Reason::kInvalidArgument);
}

TEST(CatalogTest, ReregisteredStoreKeepsItsNodeId) {
  Catalog catalog = ClusterOf(3);
  EXPECT_EQ(catalog.nodes.size(), 3u);
  EXPECT_EQ(catalog.next_node, NodeId(4));
  const uint64_t version = catalog.map_version;
  // Re-registering unchanged is a no-op, with or without the node id.
  EXPECT_EQ(ApplyOk(commands::RegisterNode(Registration(2)), &catalog).id, 2u);
  cluster::RegisterRequest with_node_id = Registration(2);
  with_node_id.node = NodeId(2);
  with_node_id.cluster_id = "c1";
  EXPECT_EQ(ApplyOk(commands::RegisterNode(with_node_id), &catalog).id, 2u);
  EXPECT_EQ(catalog.map_version, version);
  // Re-register with a new address.
  EXPECT_EQ(ApplyOk(commands::RegisterNode(Registration(2, "h:1")), &catalog).map_version,
            version + 1);
  EXPECT_EQ(catalog.nodes.at(NodeId(2)).addresses.internal, "h:1");
  EXPECT_EQ(ApplyOk(commands::RegisterNode(Registration(99)), &catalog).id, 4u);
}

TEST(CatalogTest, RejectsMismatchedNodeStoreOrClusterId) {
  Catalog catalog = ClusterOf(2);
  cluster::RegisterRequest unknown = Registration(50);
  unknown.node = NodeId(9);
  EXPECT_EQ(FailureMessage(commands::RegisterNode(unknown), &catalog),
            "node 9 was never part of this cluster");
  unknown.node = NodeId(2);
  EXPECT_EQ(FailureMessage(commands::RegisterNode(unknown), &catalog),
            "the data directory does not belong to node 2");
  unknown = Registration(2);
  unknown.node = NodeId(1);
  EXPECT_EQ(FailureMessage(commands::RegisterNode(unknown), &catalog),
            "the data directory belongs to node 2, not to node 1");
  unknown = Registration(2);
  unknown.cluster_id = "other";
  EXPECT_EQ(FailureMessage(commands::RegisterNode(unknown), &catalog),
            "the node's data directory belongs to cluster other, but this is cluster c1");
  EXPECT_EQ(FailureReason(commands::RegisterNode({}), &catalog), Reason::kInvalidArgument);
}

// A data directory has a generation: a number that only increases, plus a random nonce. A node that
// reports an outdated generation is running on an old copy of its data directory.
TEST(CatalogTest, RejectsStaleCopyOfDataDirectory) {
  Catalog catalog = ClusterOf(2);
  const auto registration = [](uint64_t number, uint64_t nonce, uint64_t previous_nonce) {
    cluster::RegisterRequest request = Registration(2);
    request.generation = {number, nonce, previous_nonce};
    return commands::RegisterNode(request);
  };
  const uint64_t map_version = catalog.map_version;
  ApplyOk(registration(1, 10, 0), &catalog);
  ApplyOk(registration(1, 10, 0), &catalog);  // a retry after a lost response
  ApplyOk(registration(2, 20, 10), &catalog);
  ApplyOk(registration(3, 30, 20), &catalog);
  EXPECT_EQ(catalog.map_version, map_version) << "generations are not part of the cluster map";

  EXPECT_EQ(FailureReason(registration(1, 10, 0), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(registration(2, 20, 10), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(registration(3, 31, 20), &catalog), Reason::kInvalidArgument)
      << "a second node started from a copy of generation 2";
  EXPECT_EQ(FailureReason(registration(4, 41, 31), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(registration(0, 0, 0), &catalog), Reason::kInvalidArgument)
      << "a copy from before the first registration";
  EXPECT_NE(FailureMessage(registration(1, 10, 0), &catalog)
                .find("older copy of the data directory of node 2"),
            std::string::npos);

  // A node may skip generations. This happens if the placement driver is restored from a backup.
  ApplyOk(registration(9, 90, 80), &catalog);
  EXPECT_EQ(FailureReason(registration(4, 40, 30), &catalog), Reason::kInvalidArgument);
}

TEST(CatalogTest, AddressBelongsToAtMostOneNode) {
  Catalog catalog = ClusterOf(1);
  ApplyOk(commands::RegisterNode(Registration(2, "h:1")), &catalog);
  EXPECT_EQ(FailureMessage(commands::RegisterNode(Registration(3, "h:1")), &catalog),
            "address h:1 is in use by live node 2 and cannot be assigned to a new node");
  // A new node takes over the address of node 2, which is unreachable. No data depends on node 2,
  // so it is removed from the cluster.
  Command replacement = commands::RegisterNode(Registration(3, "h:1"));
  replacement.mutable_register_node()->set_displaced_node(2);
  replacement.mutable_register_node()->set_remove_displaced(true);
  EXPECT_EQ(ApplyOk(replacement, &catalog).id, 3u);
  EXPECT_EQ(catalog.nodes.at(NodeId(2)).state, NodeState::kRemoved);
  EXPECT_NE(FailureMessage(commands::RegisterNode(Registration(2)), &catalog)
                .find("was permanently removed from this cluster"),
            std::string::npos);
  // A new node takes over the address of node 3, whose data is still needed. Node 3 stays in the
  // cluster and may return at another address.
  Command new_node = commands::RegisterNode(Registration(4, "h:1"));
  new_node.mutable_register_node()->set_displaced_node(3);
  EXPECT_EQ(ApplyOk(new_node, &catalog).id, 4u);
  EXPECT_EQ(catalog.nodes.at(NodeId(3)).addresses.internal, "");
  EXPECT_EQ(ApplyOk(commands::RegisterNode(Registration(3, "h:2")), &catalog).id, 3u);
}

TEST(CatalogTest, RemovalIsPermanentAndRequiresCurrentMapVersion) {
  Catalog catalog = ClusterOf(2);
  const NodeId node(2);
  ApplyOk(commands::SetNodeState(node, NodeState::kDraining), &catalog);
  const uint64_t version = catalog.map_version;
  ApplyOk(commands::SetNodeState(node, NodeState::kDraining), &catalog);
  EXPECT_EQ(catalog.map_version, version) << "the state did not change";
  ApplyOk(commands::SetNodeState(node, NodeState::kUp), &catalog);
  EXPECT_EQ(FailureReason(commands::SetNodeState(node, NodeState::kRemoved, version), &catalog),
            Reason::kStaleEpoch);
  ApplyOk(commands::SetNodeState(node, NodeState::kRemoved, version + 1), &catalog);
  EXPECT_EQ(FailureReason(commands::SetNodeState(node, NodeState::kUp), &catalog),
            Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(commands::SetNodeState(NodeId(9), NodeState::kUp), &catalog),
            Reason::kInvalidArgument);
}

TEST(CatalogTest, CreateCollectionCoversTheHashSpaceAndNeverReusesIds) {
  Catalog catalog = ClusterOf(2);
  Command create =
      commands::CreateCollection({Config("a")}, {{NodeId(1)}, {NodeId(2)}, {NodeId(1)}});
  create.set_time_ms(1234);
  const CommandResult first = ApplyOk(create, &catalog);
  const cluster::CollectionInfo info = catalog.collections.at("a");
  EXPECT_EQ(info.config.shard_count, 3u);
  EXPECT_EQ(info.created_at_ms, 1234);
  ASSERT_EQ(info.shards.size(), 3u);
  EXPECT_EQ(info.shards[0].id, kFirstShardId);
  EXPECT_EQ(info.shards[0].range.first, 0u);
  EXPECT_EQ(info.shards[2].range.last, ~uint64_t{0});
  EXPECT_EQ(info.shards[1].replicas[0].node, NodeId(2));

  EXPECT_EQ(ApplyOk(commands::DropCollection("a"), &catalog).id, first.id);
  EXPECT_EQ(ApplyOk(commands::DropCollection("a"), &catalog).id, 0u);
  ApplyOk(create, &catalog);
  const cluster::CollectionInfo recreated = catalog.collections.at("a");
  EXPECT_GT(recreated.id, info.id);
  EXPECT_GT(recreated.shards[0].id, info.shards[2].id);
  EXPECT_GT(recreated.shards[0].replicas[0].replica, info.shards[2].replicas[0].replica);
}

TEST(CatalogTest, CreateCollectionErrors) {
  Catalog catalog = ClusterOf(2);
  const auto create = [](CollectionConfig config, std::vector<std::vector<NodeId>> placements) {
    return commands::CreateCollection({std::move(config)}, std::move(placements));
  };
  ApplyOk(create(Config("a", 1), {{NodeId(1)}}), &catalog);
  EXPECT_EQ(FailureReason(create(Config("a", 1), {{NodeId(1)}}), &catalog),
            Reason::kCollectionExists);
  EXPECT_EQ(FailureReason(create(Config("../x"), {{NodeId(1)}}), &catalog),
            Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(create(Config("b"), {}), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(create(Config("b"), {{}}), &catalog), Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(create(Config("b"), {{NodeId(9)}}), &catalog), Reason::kStaleEpoch);
  EXPECT_EQ(FailureReason(create(Config("b"), {{NodeId(1), NodeId(2)}}), &catalog),
            Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(create(Config("b", 0, 0), {{NodeId(1)}}), &catalog),
            Reason::kInvalidArgument);
  const CollectionConfig two = Config("b", 0, 2);
  EXPECT_EQ(FailureReason(create(two, {{NodeId(1), NodeId(1)}}), &catalog),
            Reason::kInvalidArgument);
  catalog.nodes.at(NodeId(2)).state = NodeState::kDraining;
  EXPECT_EQ(FailureReason(create(two, {{NodeId(1), NodeId(2)}}), &catalog), Reason::kStaleEpoch);
  ApplyOk(create(two, {{NodeId(1)}}), &catalog);  // the scheduler adds the second replica
}

TEST(CatalogTest, PayloadIndexesBelongToTheirCollection) {
  Catalog catalog = ClusterOf(1);
  const Command create = commands::CreateCollection({Config("a")}, {{NodeId(1)}});
  ASSERT_TRUE(ApplyCommand(create, &catalog).ok());
  const uint64_t version = catalog.map_version;
  const PayloadIndex keyword{.type = PayloadType::kKeyword, .is_tenant = true};
  const auto set = [&](const std::string& field, std::optional<PayloadIndex> index) {
    const auto result =
        ApplyCommand(commands::SetPayloadIndex({"a", field, std::move(index)}), &catalog);
    EXPECT_TRUE(result.ok()) << result.status();
    return result->map_version;
  };
  EXPECT_EQ(set("city", keyword), version + 1);
  EXPECT_EQ(set("city", keyword), version + 1);  // no-op
  EXPECT_EQ(set("city", PayloadIndex{.type = PayloadType::kText}), version + 2);
  EXPECT_EQ(set("none", std::nullopt), version + 2);
  EXPECT_EQ(catalog.collections.at("a").payload_schema.at("city").type, PayloadType::kText);
  EXPECT_EQ(set("city", std::nullopt), version + 3);
  EXPECT_TRUE(catalog.collections.at("a").payload_schema.empty());

  EXPECT_EQ(FailureReason(commands::SetPayloadIndex({"b", "city", keyword}), &catalog),
            Reason::kCollectionNotFound);
  for (size_t i = 0; i < kPayloadIndexesMax; ++i) set("f" + std::to_string(i), keyword);
  EXPECT_EQ(FailureReason(commands::SetPayloadIndex({"a", "more", keyword}), &catalog),
            Reason::kLimitExceeded);
  ASSERT_TRUE(ApplyCommand(commands::DropCollection("a"), &catalog).ok());
  ASSERT_TRUE(ApplyCommand(create, &catalog).ok());
  EXPECT_TRUE(catalog.collections.at("a").payload_schema.empty());
}

TEST(CatalogTest, CollectionExistsErrorReportsWhetherSettingsMatch) {
  const auto message = [](const CollectionConfig& config, const CollectionConfig& existing) {
    return std::string(CollectionExistsError(config, existing).message());
  };
  EXPECT_NE(message(Config("a", 3), Config("a", 3)).find("the same settings"), std::string::npos);
  EXPECT_NE(message(Config("a", 0, 0), Config("a", 3, 3)).find("the same settings"),
            std::string::npos);
  EXPECT_NE(message(Config("a", 2), Config("a", 3)).find("different settings"), std::string::npos);
  CollectionConfig cosine = Config("a", 3);
  cosine.vectors[0].metric = Metric::kCosine;
  EXPECT_NE(message(cosine, Config("a", 3)).find("different settings"), std::string::npos);
}

TEST(CatalogTest, TheReplicationFactorCanBeChanged) {
  Catalog catalog = ClusterOf(1);
  ApplyOk(commands::CreateCollection({Config("a")}, {{NodeId(1)}}), &catalog);
  const uint64_t version = catalog.map_version;
  ApplyOk(commands::SetReplicationFactor("a", 3), &catalog);
  EXPECT_EQ(catalog.collections.at("a").config.replication_factor, 3u);
  EXPECT_EQ(ApplyOk(commands::SetReplicationFactor("a", 3), &catalog).map_version, version + 1);
  EXPECT_EQ(FailureReason(commands::SetReplicationFactor("a", 0), &catalog),
            Reason::kInvalidArgument);
  EXPECT_EQ(FailureReason(commands::SetReplicationFactor("a", 99), &catalog),
            Reason::kLimitExceeded);
  EXPECT_EQ(FailureReason(commands::SetReplicationFactor("b", 3), &catalog),
            Reason::kCollectionNotFound);
}

TEST(CatalogTest, ChangeSettingsRejectsConcurrentChangesAndChangesToImmutableSettings) {
  Catalog catalog = ClusterOf(1);
  ApplyOk(commands::CreateCollection({Config("a")}, {{NodeId(1)}}), &catalog);
  const cluster::CollectionInfo& info = catalog.collections.at("a");
  const cluster::CollectionSettings from{info.config, info.attributes};
  cluster::CollectionSettings to = from;
  to.config.vectors[0].index.set_ef_search(99);
  to.attributes.metadata = R"({"x":1})";
  const uint64_t version = catalog.map_version;
  EXPECT_EQ(ApplyOk(commands::ChangeSettings({from, to}), &catalog).map_version, version + 1);
  EXPECT_EQ(info.config, to.config);
  EXPECT_EQ(info.attributes, to.attributes);
  EXPECT_EQ(FailureReason(commands::ChangeSettings({from, to}), &catalog), Reason::kStaleEpoch);

  const auto is_rejected = [&](auto change) {
    cluster::CollectionSettings other = to;
    change(&other);
    return FailureReason(commands::ChangeSettings({to, other}), &catalog) ==
           Reason::kInvalidArgument;
  };
  EXPECT_TRUE(is_rejected([](auto* other) { other->config.vectors[0].dimension = 3; }));
  EXPECT_TRUE(is_rejected([](auto* other) { other->config.vectors[0].kind = VectorKind::kMulti; }));
  EXPECT_TRUE(is_rejected([](auto* other) { other->config.shard_count = 9; }));
  EXPECT_TRUE(is_rejected([](auto* other) { other->attributes.metadata = "[]"; }));
  cluster::CollectionSettings missing = to;
  missing.config.name = "b";
  EXPECT_EQ(FailureReason(commands::ChangeSettings({missing, missing}), &catalog),
            Reason::kCollectionNotFound);

  cluster::CollectionSettings added = to;
  added.config.vectors[0].index.set_m(5);
  added.config.vectors.push_back({.name = "new", .dimension = 3});
  const uint64_t added_version =
      ApplyOk(commands::ChangeSettings({to, added}), &catalog).map_version;
  added.config.vectors.back().added_version = added_version;
  EXPECT_EQ(catalog.collections.at("a").config, added.config);
}

TEST(CatalogTest, AliasChangesAreAtomic) {
  Catalog catalog = ClusterOf(1);
  ApplyOk(commands::CreateCollection({Config("a")}, {{NodeId(1)}}), &catalog);
  ApplyOk(commands::CreateCollection({Config("b")}, {{NodeId(1)}}), &catalog);
  using Aliases = std::vector<std::string>;
  const Aliases& aliases_a = catalog.collections.at("a").aliases;
  const Aliases& aliases_b = catalog.collections.at("b").aliases;
  uint64_t version = catalog.map_version;
  const auto change = [&](std::vector<cluster::AliasChange> changes) {
    return commands::ChangeAliases({std::move(changes)});
  };
  EXPECT_EQ(ApplyOk(change({{"live", "a"}, {"all", "a"}}), &catalog).map_version, version + 1);
  EXPECT_EQ(aliases_a, (Aliases{"all", "live"}));
  // A no-op does not need a new map version.
  EXPECT_EQ(ApplyOk(change({{"live", "a"}, {"none", ""}}), &catalog).map_version, version + 1);
  ApplyOk(change({{"live", "b"}, {"every", "", "all"}}), &catalog);
  EXPECT_EQ(aliases_a, Aliases{"every"});
  EXPECT_EQ(aliases_b, Aliases{"live"});

  version = catalog.map_version;
  EXPECT_EQ(FailureReason(change({{"live", "a"}, {"x", "c"}}), &catalog),
            Reason::kCollectionNotFound);
  EXPECT_EQ(FailureReason(change({{"live", "a"}, {"b", "a"}}), &catalog),
            Reason::kCollectionExists);
  EXPECT_EQ(FailureReason(change({{"live", ""}, {"x", "", "y"}}), &catalog),
            Reason::kInvalidArgument);
  EXPECT_EQ(catalog.map_version, version);
  EXPECT_EQ(aliases_b, Aliases{"live"});
  EXPECT_EQ(FailureReason(commands::CreateCollection({Config("live")}, {{NodeId(1)}}), &catalog),
            Reason::kInvalidArgument);
  ApplyOk(commands::DropCollection("b"), &catalog);
  ApplyOk(commands::CreateCollection({Config("live")}, {{NodeId(1)}}), &catalog);
}

TEST(CatalogTest, ClusterMapReflectsCatalog) {
  Catalog catalog = ClusterOf(2);
  ApplyOk(commands::CreateCollection({Config("a")}, {{NodeId(1)}, {NodeId(2)}}), &catalog);
  ApplyOk(commands::CreateCollection({Config("b")}, {{NodeId(1)}}), &catalog);
  ApplyOk(commands::DropCollection("b"), &catalog);
  const cluster::ClusterMapPtr map = MakeClusterMap(catalog);
  EXPECT_EQ(map->version, catalog.map_version);
  EXPECT_EQ(map->cluster_id, "c1");
  EXPECT_EQ(map->collections.at("a"), catalog.collections.at("a"));
  ASSERT_EQ(map->nodes.size(), 2u);
  EXPECT_EQ(map->nodes[1].node, NodeId(2));
  EXPECT_EQ(map->placement, catalog.placement);
  ASSERT_EQ(map->tombstones.size(), 1u);
  EXPECT_EQ(map->tombstones[0].node, NodeId(1));
}

// Tests of group membership changes.
class ReplicaChangeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ApplyOk(commands::CreateCollection({Config("a", 1, 3)}, {{NodeId(1), NodeId(2), NodeId(3)}}),
            &catalog_);
  }

  const cluster::ShardInfo& shard() const { return catalog_.collections.at("a").shards[0]; }
  const std::vector<ShardReplica>& replicas() const { return shard().replicas; }
  // Returns the number of changes applied.
  uint64_t Change(const pb::ReplicaChange& change) {
    pb::UpdateReplicas update;
    *update.add_changes() = change;
    return ApplyOk(commands::UpdateReplicas(update), &catalog_).id;
  }
  uint64_t Change(uint64_t conf_version, const std::vector<NodeId>& add,
                  const std::vector<ReplicaId>& remove) {
    return Change(commands::ReplicaChange(GroupOf(shard().id), conf_version, add, remove));
  }
  void CompleteChange(uint64_t conf_version, std::optional<GroupId> group = {}) {
    pb::UpdateReplicas update;
    pb::CompletedChange* completed = update.add_completed();
    completed->set_group(group.value_or(GroupOf(shard().id)).value());
    completed->set_conf_version(conf_version);
    ApplyOk(commands::UpdateReplicas(update), &catalog_);
  }
  void ReportDestroyed(const cluster::Tombstone& tombstone) {
    pb::UpdateReplicas update;
    ToProto(tombstone, update.add_destroyed());
    ApplyOk(commands::UpdateReplicas(update), &catalog_);
  }

  Catalog catalog_ = ClusterOf(5);
};

TEST_F(ReplicaChangeTest, MovePassesThroughJoiningLeavingAndTombstone) {
  const ShardReplica old = replicas()[2];
  EXPECT_EQ(Change(1, {NodeId(4)}, {old.replica}), 1u);
  EXPECT_EQ(shard().epoch, (Epoch{1, 2}));
  ASSERT_EQ(replicas().size(), 4u);
  EXPECT_EQ(replicas()[2].state, ReplicaState::kLeaving);
  EXPECT_EQ(replicas()[3].state, ReplicaState::kJoining);
  EXPECT_GT(replicas()[3].replica, old.replica);
  EXPECT_TRUE(catalog_.tombstones.empty()) << "the old replica serves until the change completes";

  CompleteChange(1);  // stale version
  EXPECT_EQ(replicas().size(), 4u);
  CompleteChange(2);
  ASSERT_EQ(replicas().size(), 3u);
  EXPECT_EQ(replicas()[2].state, ReplicaState::kMember);
  EXPECT_EQ(replicas()[2].node, NodeId(4));
  const cluster::Tombstone tombstone_entry{GroupOf(shard().id), old.replica, old.node};
  EXPECT_EQ(catalog_.tombstones, std::set{tombstone_entry});

  // The tombstone tells the old node to delete its replica. Until the node reports the deletion, it
  // cannot get another replica of this shard.
  EXPECT_EQ(Change(2, {old.node}, {}), 0u);
  ReportDestroyed(tombstone_entry);
  EXPECT_TRUE(catalog_.tombstones.empty());
  EXPECT_EQ(Change(2, {old.node}, {}), 1u);
}

TEST_F(ReplicaChangeTest, MoveCanBeRolledBack) {
  const std::vector<ShardReplica> before = replicas();
  EXPECT_EQ(Change(1, {NodeId(4)}, {before[2].replica}), 1u);
  pb::ReplicaChange rollback =
      commands::ReplicaChange(GroupOf(shard().id), 2, {}, {replicas()[3].replica});
  rollback.add_keep_replicas(before[2].replica.value());
  EXPECT_EQ(Change(rollback), 1u);
  EXPECT_EQ(replicas()[2], before[2]);
  CompleteChange(3);
  EXPECT_EQ(replicas(), before);
  // A second rollback is ignored, because the replica is no longer in the state kLeaving.
  rollback.set_conf_version(3);
  rollback.clear_remove_replicas();
  EXPECT_EQ(Change(rollback), 0u);
}

TEST_F(ReplicaChangeTest, InvalidChangesAreIgnored) {
  const ReplicaId first = replicas()[0].replica;
  const Catalog before = catalog_;
  EXPECT_EQ(Change(0, {NodeId(4)}, {}), 0u) << "wrong conf_version";
  EXPECT_EQ(Change(2, {NodeId(4)}, {}), 0u);
  EXPECT_EQ(Change(1, {}, {}), 0u);
  EXPECT_EQ(Change(1, {NodeId(1)}, {}), 0u) << "the node already has a replica";
  EXPECT_EQ(Change(1, {NodeId(4), NodeId(4)}, {}), 0u);
  EXPECT_EQ(Change(1, {NodeId(77)}, {}), 0u);
  EXPECT_EQ(Change(1, {}, {ReplicaId(999)}), 0u);
  EXPECT_EQ(Change(1, {}, {first, first}), 0u);
  EXPECT_EQ(Change(1, {}, {first, replicas()[1].replica, replicas()[2].replica}), 0u)
      << "no member would remain";
  const GroupId unknown(4711);
  EXPECT_EQ(Change(commands::ReplicaChange(unknown, 1, {NodeId(4)})), 0u);
  CompleteChange(1, unknown);
  ReportDestroyed({unknown, ReplicaId(1), NodeId(1)});
  EXPECT_EQ(catalog_, before);
  catalog_.nodes.at(NodeId(4)).state = NodeState::kDraining;
  catalog_.nodes.at(NodeId(5)).roles.worker = false;
  EXPECT_EQ(Change(1, {NodeId(4)}, {}), 0u);
  EXPECT_EQ(Change(1, {NodeId(5)}, {}), 0u);
}

TEST_F(ReplicaChangeTest, UnsafeRecoveryKeepsOneReplicaAndGivesItANewId) {
  const std::vector<cluster::ShardReplica> old = replicas();
  const Command recovery = commands::RecoverShard(shard(), old[1].replica);
  const uint64_t replacement = ApplyOk(recovery, &catalog_).id;
  const cluster::ShardReplica sole{ReplicaId(replacement), old[1].node, ReplicaState::kMember,
                                   old[1].replica};
  EXPECT_EQ(replicas(), std::vector{sole});
  EXPECT_GT(sole.replica, old[2].replica);
  EXPECT_EQ(shard().epoch.conf_version, 2u);
  const GroupId group = GroupOf(shard().id);
  const std::set<cluster::Tombstone> others{{group, old[0].replica, old[0].node},
                                            {group, old[2].replica, old[2].node}};
  EXPECT_EQ(catalog_.tombstones, others) << "the other replicas are removed if their nodes return";
  for (const cluster::Tombstone& removed : catalog_.tombstones)
    EXPECT_EQ(removed.kept_for, shard().collection);
  EXPECT_EQ(FailureReason(recovery, &catalog_), Reason::kStaleEpoch) << "duplicate command";
  EXPECT_EQ(FailureReason(commands::RecoverShard(shard(), old[1].replica), &catalog_),
            Reason::kInvalidArgument);
  // Dropping the collection creates tombstones for both ids of the surviving replica, because its
  // node may not have switched to the new id yet.
  ApplyOk(commands::DropCollection("a"), &catalog_);
  EXPECT_TRUE(catalog_.tombstones.contains({group, old[1].replica, old[1].node}));
  EXPECT_TRUE(catalog_.tombstones.contains({group, sole.replica, old[1].node}));
}

TEST_F(ReplicaChangeTest, DroppedShardsLeaveTombstonesButNotOnRemovedNodes) {
  ApplyOk(commands::SetNodeState(NodeId(3), NodeState::kRemoved), &catalog_);
  ApplyOk(commands::DropCollection("a"), &catalog_);
  ASSERT_EQ(catalog_.tombstones.size(), 2u);
  EXPECT_EQ(catalog_.tombstones.begin()->node, NodeId(1));
  ApplyOk(commands::SetNodeState(NodeId(1), NodeState::kRemoved), &catalog_);
  EXPECT_EQ(catalog_.tombstones.size(), 1u);
}

TEST_F(ReplicaChangeTest, PlacementGroupMembershipChangesLikeAShard) {
  pb::ReplicaChange change = commands::ReplicaChange(kPlacementGroup, 1, {NodeId(2), NodeId(3)});
  ApplyOk(commands::ChangePlacementGroup(change, 0), &catalog_);
  ASSERT_EQ(catalog_.placement.replicas.size(), 3u);
  EXPECT_EQ(catalog_.placement.conf_version, 2u);
  EXPECT_EQ(FailureReason(commands::ChangePlacementGroup(change, 0), &catalog_),
            Reason::kStaleEpoch);
  CompleteChange(2, kPlacementGroup);
  change =
      commands::ReplicaChange(kPlacementGroup, 2, {}, {catalog_.placement.replicas[0].replica});
  ApplyOk(commands::ChangePlacementGroup(change, 2), &catalog_);
  CompleteChange(3, kPlacementGroup);
  EXPECT_EQ(catalog_.placement.replicas.size(), 2u);
  EXPECT_EQ(catalog_.placement_size, 2u);
  EXPECT_EQ(catalog_.tombstones.begin()->group, kPlacementGroup);
  // A new member gets a higher replica id than all earlier members.
  change = commands::ReplicaChange(kPlacementGroup, 3, {NodeId(4)});
  ApplyOk(commands::ChangePlacementGroup(change, 0), &catalog_);
  EXPECT_GT(catalog_.placement.replicas[2].replica, catalog_.placement.replicas[1].replica);
  change.set_group(shard().id.value());
  EXPECT_EQ(FailureReason(commands::ChangePlacementGroup(change, 0), &catalog_),
            Reason::kInvalidArgument);
}

Command RegistrationWithVersions(uint64_t store, VersionRange versions) {
  cluster::RegisterRequest request = Registration(store);
  request.versions = versions;
  return commands::RegisterNode(request);
}

TEST(CatalogTest, ClusterVersionRisesWhenAllNodesSupportItAndNeverFalls) {
  Catalog catalog = ClusterOf(3);
  ApplyOk(RegistrationWithVersions(1, {1, 3}), &catalog);
  ApplyOk(RegistrationWithVersions(2, {1, 2}), &catalog);
  ApplyOk(RegistrationWithVersions(1, {1, 1}), &catalog);  // rolled back
  ApplyOk(RegistrationWithVersions(3, {1, 3}), &catalog);
  EXPECT_EQ(catalog.cluster_version, 1u);
  EXPECT_EQ(FailureReason(RegistrationWithVersions(1, {2, 3}), &catalog), Reason::kInvalidArgument);

  const uint64_t before = catalog.map_version;
  ApplyOk(RegistrationWithVersions(1, {1, 3}), &catalog);
  EXPECT_EQ(MakeClusterMap(catalog)->cluster_version, 2u);
  EXPECT_GT(catalog.map_version, before);
  for (const uint64_t store : {1, 4}) {  // a member and a new node
    EXPECT_EQ(FailureReason(RegistrationWithVersions(store, {1, 1}), &catalog),
              Reason::kInvalidArgument);
  }

  ApplyOk(commands::SetNodeState(NodeId(2), NodeState::kDraining), &catalog);
  EXPECT_EQ(catalog.cluster_version, 2u);
  ApplyOk(commands::SetNodeState(NodeId(2), NodeState::kRemoved), &catalog);
  EXPECT_EQ(catalog.cluster_version, 3u);
}

}  // namespace
}  // namespace vectron::placement
