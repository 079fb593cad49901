#include "placement/catalog_codec.h"

#include <absl/strings/escaping.h>
#include <gtest/gtest.h>

#include "base/random.h"
#include "cluster/catalog_proto.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

using testing::ApplyOk;
using testing::ClusterOf;
using testing::Config;
using testing::InitialMembers;
using testing::Registration;

NodeId RandomNode(Random* random) { return NodeId(random->Below(7)); }

pb::ReplicaChange RandomReplicaChange(const Catalog& catalog, Random* random) {
  pb::ReplicaChange change =
      commands::ReplicaChange(kPlacementGroup, catalog.placement.conf_version);
  const std::vector<cluster::ShardReplica>* replicas = &catalog.placement.replicas;
  for (const auto& [name, collection] : catalog.collections) {
    const cluster::ShardInfo& shard = collection.shards[random->Below(collection.shards.size())];
    if (random->Below(2) == 0) continue;
    change = commands::ReplicaChange(GroupOf(shard.id), shard.epoch.conf_version);
    replicas = &shard.replicas;
  }
  if (random->Below(8) == 0) change.set_conf_version(change.conf_version() + 1);
  for (uint64_t i = random->Below(3); i > 0; --i) change.add_add_nodes(RandomNode(random).value());
  if (!replicas->empty() && random->Below(2) == 0) {
    change.add_remove_replicas((*replicas)[random->Below(replicas->size())].replica.value());
  }
  for (const cluster::ShardReplica& replica : *replicas) {
    const bool is_leaving = replica.state == cluster::ReplicaState::kLeaving;
    if (is_leaving && random->Below(2) == 0) change.add_keep_replicas(replica.replica.value());
  }
  return change;
}

Command RandomUpdate(const Catalog& catalog, Random* random) {
  pb::UpdateReplicas update;
  const pb::ReplicaChange change = RandomReplicaChange(catalog, random);
  if (random->Below(2) == 0) {
    pb::CompletedChange* completed = update.add_completed();
    completed->set_group(change.group());
    completed->set_conf_version(change.conf_version());
  }
  if (random->Below(2) == 0) *update.add_changes() = change;
  for (const cluster::Tombstone& tombstone : catalog.tombstones) {
    if (random->Below(3) == 0) ToProto(tombstone, update.add_destroyed());
  }
  return commands::UpdateReplicas(update);
}

Command RandomCreateCollection(const std::string& name, Random* random) {
  const auto factor = static_cast<uint32_t>(random->Below(4));
  const CollectionConfig config = Config(name, static_cast<uint32_t>(random->Below(3)), factor);
  commands::Placements placements(random->Below(4));
  for (std::vector<NodeId>& nodes : placements) {
    for (uint64_t r = 0; r < factor; ++r) nodes.push_back(RandomNode(random));
  }
  return commands::CreateCollection({config}, placements);
}

// A random payload index with options that are valid for its type.
PayloadIndex RandomPayloadIndex(Random* random) {
  PayloadIndex index{.type = static_cast<PayloadType>(1 + random->Below(8))};
  if (random->Below(2) == 0) index.enable_hnsw = random->Below(2) == 0;
  if (random->Below(2) == 0) index.on_disk = random->Below(2) == 0;
  if (random->Below(2) == 0) index.memory = static_cast<MemoryPlacement>(1 + random->Below(3));
  if (index.type == PayloadType::kKeyword) index.prefix = index.is_tenant = true;
  if (index.type == PayloadType::kInteger) index.lookup = index.is_principal = false;
  if (index.type != PayloadType::kText || random->Below(4) == 0) return index;
  index.text = {.tokenizer = static_cast<Tokenizer>(1 + random->Below(4)),
                .min_token_len = 0,
                .max_token_len = UINT32_MAX,
                .lowercase = false,
                .ascii_folding = true,
                .phrase_matching = false,
                .stopword_languages = {"english", "french"},
                .stopwords = {"", "a"},
                .stemmer = "none"};
  return index;
}

// A random command, which is often invalid.
Command RandomCommand(const Catalog& catalog, Random* random) {
  const std::string name = "c" + std::to_string(random->Below(6));
  switch (random->Below(13)) {
    case 0:
      return commands::InitCluster(random->Below(2) == 0 ? "x" : "y",
                                   InitialMembers(1 + random->Below(5)),
                                   static_cast<uint32_t>(random->Below(4)));
    case 1: {
      cluster::RegisterRequest node = Registration(random->Below(9), name, {{"zone", name}});
      node.node = random->Below(2) == 0 ? NodeId() : RandomNode(random);
      node.addresses.http = "http";
      node.roles = {random->Below(3) != 0, random->Below(3) != 0, random->Below(3) != 0};
      node.versions = {1, 2};
      if (random->Below(2) == 0) node.generation = {1 + random->Below(3), 7, 7};
      Command command = commands::RegisterNode(node);
      command.mutable_register_node()->set_displaced_node(RandomNode(random).value());
      command.mutable_register_node()->set_remove_displaced(random->Below(4) == 0);
      return command;
    }
    case 2:
      return RandomCreateCollection(name, random);
    case 3:
      return commands::DropCollection(name);
    case 4:
      return commands::SetReplicationFactor(name, static_cast<uint32_t>(random->Below(9)));
    case 5:
      return commands::SetNodeState(RandomNode(random),
                                    random->Below(20) == 0
                                        ? cluster::NodeState::kRemoved
                                        : static_cast<cluster::NodeState>(1 + random->Below(2)),
                                    random->Below(3));
    case 6:
      return commands::ChangePlacementGroup(RandomReplicaChange(catalog, random),
                                            static_cast<uint32_t>(random->Below(9)));
    case 7: {
      std::optional<PayloadIndex> index;
      if (random->Below(3) != 0) index = RandomPayloadIndex(random);
      return commands::SetPayloadIndex({name, "f" + std::to_string(random->Below(3)), index});
    }
    case 8: {
      const auto it = catalog.collections.find(name);
      if (it == catalog.collections.end()) return commands::RecoverShard({.id = ShardId(99)}, {});
      cluster::ShardInfo shard = it->second.shards[0];
      shard.epoch.conf_version -= random->Below(2);
      return commands::RecoverShard(shard, shard.replicas.back().replica);
    }
    case 9: {
      const auto it = catalog.collections.find(name);
      if (it == catalog.collections.end()) return commands::ChangeSettings({});
      const cluster::CollectionSettings from{it->second.config, it->second.attributes};
      cluster::ChangeSettings change{from, from};
      change.to.config.vectors[0].index.set_ef_search(1 + static_cast<uint32_t>(random->Below(9)));
      change.to.attributes.metadata = random->Below(2) == 0 ? "" : R"({"a":null})";
      change.to.attributes.strict_mode.set_enabled(random->Below(2) == 0);
      (*change.to.attributes.declared.mutable_fields())["a"].set_on_disk(random->Below(2) == 0);
      return commands::ChangeSettings(change);
    }
    case 10: {
      const std::string alias = "a" + std::to_string(random->Below(4));
      return commands::ChangeAliases(
          {{{alias, name}, {"a5", "", random->Below(2) == 0 ? alias : ""}}});
    }
    default:
      return RandomUpdate(catalog, random);
  }
}

// Checks the invariants that must hold after every command.
void CheckInvariants(const Catalog& catalog) {
  std::set<ReplicaId> seen;
  const auto check = [&](const std::vector<cluster::ShardReplica>& replicas) {
    size_t staying_count = 0;
    std::set<NodeId> nodes;
    for (const cluster::ShardReplica& replica : replicas) {
      ASSERT_TRUE(catalog.nodes.contains(replica.node));
      ASSERT_TRUE(nodes.insert(replica.node).second) << "two replicas on a node";
      ASSERT_TRUE(seen.insert(replica.replica).second);
      staying_count += replica.state == cluster::ReplicaState::kLeaving ? 0 : 1;
    }
    ASSERT_GE(staying_count, 1u);
  };
  if (catalog.cluster_id.empty()) return;
  check(catalog.placement.replicas);
  // In a cluster that started with one node, a shard replica may have the same id as that node's
  // replica in the placement driver's Raft group.
  seen.clear();
  for (const auto& [name, info] : catalog.collections) {
    for (const cluster::ShardInfo& shard : info.shards) check(shard.replicas);
  }
}

// Applies the same commands to two catalogs and checks that they stay equal. The `stored` catalog
// gets each command after an encode/decode round trip, and is periodically reloaded from a
// checkpoint.
TEST(CatalogCodecTest, EqualLogsProduceEqualCatalogs) {
  size_t applied_changes = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    Random random(seed);
    Catalog direct;
    Catalog stored;
    for (int step = 0; step < 300; ++step) {
      Command command = RandomCommand(direct, &random);
      command.set_time_ms(step);
      const auto decoded = DecodeCommand(EncodeCommand(command));
      ASSERT_TRUE(decoded.ok());
      const uint64_t version = direct.map_version;
      const Catalog before = direct;
      const auto a = ApplyCommand(command, &direct);
      const auto b = ApplyCommand(*decoded, &stored);
      ASSERT_EQ(a.ok(), b.ok());
      if (a.ok()) {
        ASSERT_EQ(*a, *b);
        ASSERT_EQ(*DecodeResult(EncodeResult(*a)), *a);
        // For UpdateReplicas, the result's `id` field holds the number of changes applied.
        applied_changes += command.has_update_replicas() ? a->id : 0;
      } else {
        ASSERT_EQ(a.status(), b.status());
        ASSERT_EQ(direct, before);
      }
      // map_version must change if and only if the catalog changed. Changes to `generations` do not
      // count, because that field is not published to other nodes in the cluster map.
      Catalog expected_if_map_unchanged = before;
      expected_if_map_unchanged.generations = direct.generations;
      ASSERT_EQ(direct.map_version != version, direct != expected_if_map_unchanged)
          << "seed " << seed;
      CheckInvariants(direct);
      if (HasFatalFailure()) FAIL() << "seed " << seed << " step " << step;
      if (step % 10 == 0) {
        const auto restored = DecodeCheckpoint(EncodeCheckpoint({LogIndex(7), stored, {}}));
        ASSERT_TRUE(restored.ok()) << restored.status();
        stored = restored->catalog;
      }
      ASSERT_EQ(direct, stored) << "seed " << seed << " step " << step;
    }
  }
  EXPECT_GT(applied_changes, 100u) << "too few replica changes were valid";
}

TEST(CatalogCodecTest, CommandsCarryEveryOptionIntoTheCatalog) {
  Catalog catalog = ClusterOf(1);
  cluster::RegisterRequest node = Registration(2, "h:1", {{"zone", "a"}});
  node.addresses.http = "h:2";
  node.addresses.grpc = "h:3";
  node.roles.placement = false;
  node.versions = {1, 2};
  node.generation = {3, 4, 5};
  node.node = NodeId(ApplyOk(commands::RegisterNode(node), &catalog).id);
  EXPECT_EQ(catalog.nodes.at(node.node), node.Node());
  EXPECT_EQ(catalog.generations.at(node.node), node.generation);

  cluster::CollectionSettings settings{Config("a", 1), {.metadata = R"({"a":null})"}};
  settings.config.vectors[0].index.set_ef_search(9);
  settings.attributes.strict_mode.set_enabled(true);
  (*settings.attributes.declared.mutable_fields())["a"].set_on_disk(true);
  ApplyOk(commands::CreateCollection(settings, {{NodeId(1)}}), &catalog);
  const cluster::CollectionInfo& info = catalog.collections.at("a");
  EXPECT_EQ((cluster::CollectionSettings{info.config, info.attributes}), settings);

  Random random(1);
  for (int i = 0; i < 200; ++i) {
    const PayloadIndex index = RandomPayloadIndex(&random);
    ApplyOk(commands::SetPayloadIndex({"a", "f", index}), &catalog);
    ASSERT_EQ(info.payload_schema.at("f"), index);
  }
}

// Older nodes apply the same log, and tell a field that is absent from one that is empty.
TEST(CatalogCodecTest, EncodingOfCommandsIsFixed) {
  const auto hex = [](const Command& command) {
    return absl::BytesToHexString(EncodeCommand(command));
  };
  Command drop = commands::DropCollection("a");
  drop.set_time_ms(5);
  EXPECT_EQ(hex(drop), "08052a030a0161");
  EXPECT_EQ(hex(commands::WithEnforcedFences(drop, {})), "08052a030a0161820100");
  EXPECT_EQ(hex(commands::AbortChanges({{"a", 7}})), "7a070a050a01611007");
  EXPECT_EQ(hex(commands::RevokeApiKey("")), "ca0200");
  EXPECT_EQ(hex(commands::RegisterNode(Registration(2))), "1a0f290200000000000000620408011001");
}

TEST(CatalogCodecTest, ValuesOfANewerVersionAreRejectedBeforeTheyAreApplied) {
  std::vector<Command> unknown(10);
  unknown[0].mutable_init_cluster()->add_initial_members()->set_state(99);
  unknown[1].mutable_set_node_state()->set_state(99);
  unknown[2].mutable_create_collection()->mutable_settings()->add_vectors()->set_datatype(99);
  unknown[3].mutable_change_settings()->mutable_to()->add_vectors()->set_datatype(99);
  unknown[4].mutable_set_payload_index()->mutable_index()->set_type(99);
  unknown[5].mutable_create_api_key()->set_global_access(99);
  unknown[6].mutable_raise_fences()->add_entries()->set_scope(99);
  unknown[7].mutable_update_replicas()->add_advanced()->set_step(99);
  unknown[8].mutable_recover_placement()->mutable_member()->set_state(99);
  unknown[9].mutable_recover_placement()->mutable_newer()->add_nodes()->set_state(99);
  for (const Command& command : unknown) {
    EXPECT_EQ(ReasonOf(DecodeCommand(EncodeCommand(command)).status()), Reason::kCorruption)
        << command.DebugString();
  }
  const std::string field_99 = "\x98\x06\x01";
  EXPECT_EQ(
      ReasonOf(DecodeCommand(EncodeCommand(commands::DropCollection("a")) + field_99).status()),
      Reason::kCorruption);
}

TEST(CatalogCodecTest, DecodingCorruptBytesNeverCrashes) {
  Catalog catalog = ClusterOf(4);
  ApplyOk(commands::CreateCollection({Config("a", 0, 2)}, {{NodeId(1)}, {NodeId(2), NodeId(3)}}),
          &catalog);
  ApplyOk(commands::CreateCollection({Config("b")}, {{NodeId(1)}}), &catalog);
  ApplyOk(commands::DropCollection("b"), &catalog);
  const std::string valid_bytes = EncodeCheckpoint({LogIndex(5), catalog, {{"k", "v"}}});
  Random random(3);
  size_t rejected = 0;
  for (int i = 0; i < 4000; ++i) {
    std::string bytes = valid_bytes;
    bytes[random.Below(bytes.size())] = static_cast<char>(random.Next());
    if (random.Below(4) == 0) bytes.resize(random.Below(bytes.size()));
    const auto state = DecodeCheckpoint(bytes);
    if (!state.ok()) {
      ++rejected;
      continue;
    }
    MakeClusterMap(state->catalog);
  }
  EXPECT_GT(rejected, 100u);
  EXPECT_EQ(ReasonOf(DecodeCommand("").status()), Reason::kCorruption);
  EXPECT_EQ(ReasonOf(DecodeCommand("\xff\xff").status()), Reason::kCorruption);
  for (int i = 0; i < 4000; ++i) {
    std::string bytes = EncodeCommand(RandomCommand(catalog, &random));
    if (bytes.empty()) continue;
    bytes[random.Below(bytes.size())] = static_cast<char>(random.Next());
    const auto command = DecodeCommand(bytes);
    Catalog changed = catalog;
    if (command.ok()) ApplyCommand(*command, &changed).IgnoreError();
  }
}

}  // namespace
}  // namespace vectron::placement
