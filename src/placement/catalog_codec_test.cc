#include "placement/catalog_codec.h"

#include <gtest/gtest.h>

#include "base/random.h"
#include "placement/testing/catalog_fixture.h"
#include "vectron/internal/placement.pb.h"

namespace vectron::placement {
namespace {

using testing::ApplyOk;
using testing::ClusterOf;
using testing::Config;
using testing::InitialMembers;
using testing::Registration;

NodeId RandomNode(Random* random) { return NodeId(random->Below(7)); }

ReplicaChange RandomReplicaChange(const Catalog& catalog, Random* random) {
  ReplicaChange change;
  const std::vector<cluster::ShardReplica>* replicas = &catalog.placement.replicas;
  change.group = kPlacementGroup;
  change.conf_version = catalog.placement.conf_version;
  for (const auto& [name, collection] : catalog.collections) {
    const cluster::ShardInfo& shard = collection.shards[random->Below(collection.shards.size())];
    if (random->Below(2) == 0) continue;
    change.group = GroupOf(shard.id);
    change.conf_version = shard.epoch.conf_version;
    replicas = &shard.replicas;
  }
  if (random->Below(8) == 0) ++change.conf_version;
  for (uint64_t i = random->Below(3); i > 0; --i) change.add.push_back(RandomNode(random));
  if (!replicas->empty() && random->Below(2) == 0) {
    change.remove.push_back((*replicas)[random->Below(replicas->size())].replica);
  }
  for (const cluster::ShardReplica& replica : *replicas) {
    const bool is_leaving = replica.state == cluster::ReplicaState::kLeaving;
    if (is_leaving && random->Below(2) == 0) change.keep.push_back(replica.replica);
  }
  return change;
}

UpdateReplicas RandomUpdate(const Catalog& catalog, Random* random) {
  UpdateReplicas update;
  const ReplicaChange change = RandomReplicaChange(catalog, random);
  if (random->Below(2) == 0) update.completed.push_back({change.group, change.conf_version});
  if (random->Below(2) == 0) update.changes.push_back(change);
  for (const cluster::Tombstone& tombstone : catalog.tombstones) {
    if (random->Below(3) == 0) update.destroyed.push_back(tombstone);
  }
  return update;
}

CreateCollection RandomCreateCollection(const std::string& name, Random* random) {
  const auto factor = static_cast<uint32_t>(random->Below(4));
  CreateCollection create{Config(name, static_cast<uint32_t>(random->Below(3)), factor), {}};
  for (uint64_t i = random->Below(4); i > 0; --i) {
    auto& nodes = create.placements.emplace_back();
    for (uint64_t r = 0; r < factor; ++r) nodes.push_back(RandomNode(random));
  }
  return create;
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
  const auto time = static_cast<int64_t>(random->Below(1'000'000));
  switch (random->Below(13)) {
    case 0:
      return {time,
              InitCluster{random->Below(2) == 0 ? "x" : "y", InitialMembers(1 + random->Below(5)),
                          static_cast<uint32_t>(random->Below(4))}};
    case 1: {
      RegisterNode node = Registration(random->Below(9), name, {{"zone", name}});
      node.info.node = random->Below(2) == 0 ? NodeId() : RandomNode(random);
      node.info.addresses.http = "http";
      node.info.roles = {random->Below(3) != 0, random->Below(3) != 0, random->Below(3) != 0};
      node.info.versions = {1, 2};
      node.displaced_node = RandomNode(random);
      node.remove_displaced = random->Below(4) == 0;
      if (random->Below(2) == 0) node.generation = {1 + random->Below(3), 7, 7};
      return {time, std::move(node)};
    }
    case 2:
      return {time, RandomCreateCollection(name, random)};
    case 3:
      return {time, DropCollection{name}};
    case 4:
      return {time, SetReplicationFactor{name, static_cast<uint32_t>(random->Below(9))}};
    case 5:
      return {time, SetNodeState{RandomNode(random),
                                 random->Below(20) == 0
                                     ? cluster::NodeState::kRemoved
                                     : static_cast<cluster::NodeState>(1 + random->Below(2)),
                                 random->Below(3)}};
    case 6:
      return {time, ChangePlacementGroup{RandomReplicaChange(catalog, random),
                                         static_cast<uint32_t>(random->Below(9))}};
    case 7: {
      std::optional<PayloadIndex> index;
      if (random->Below(3) != 0) index = RandomPayloadIndex(random);
      return {time, SetPayloadIndex{name, "f" + std::to_string(random->Below(3)), index}};
    }
    case 8: {
      const auto it = catalog.collections.find(name);
      if (it == catalog.collections.end()) return {time, RecoverShard{ShardId(99), 1, {}}};
      const cluster::ShardInfo& shard = it->second.shards[0];
      return {time, RecoverShard{shard.id, shard.epoch.conf_version - random->Below(2),
                                 shard.replicas.back().replica}};
    }
    case 9: {
      const auto it = catalog.collections.find(name);
      if (it == catalog.collections.end()) return {time, ChangeSettings{}};
      const cluster::CollectionSettings from{it->second.config, it->second.attributes};
      ChangeSettings change{from, from};
      change.to.config.vectors[0].index.set_ef_search(1 + static_cast<uint32_t>(random->Below(9)));
      change.to.attributes.metadata = random->Below(2) == 0 ? "" : R"({"a":null})";
      change.to.attributes.strict_mode.set_enabled(random->Below(2) == 0);
      (*change.to.attributes.declared.mutable_fields())["a"].set_on_disk(random->Below(2) == 0);
      return {time, std::move(change)};
    }
    case 10: {
      const std::string alias = "a" + std::to_string(random->Below(4));
      return {time, ChangeAliases{{{alias, name}, {"a5", "", random->Below(2) == 0 ? alias : ""}}}};
    }
    default:
      return {time, RandomUpdate(catalog, random)};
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
      const Command command = RandomCommand(direct, &random);
      const auto decoded = DecodeCommand(EncodeCommand(command));
      ASSERT_TRUE(decoded.ok());
      ASSERT_EQ(*decoded, command);
      const uint64_t version = direct.map_version;
      const Catalog before = direct;
      const auto a = ApplyCommand(command, &direct);
      const auto b = ApplyCommand(*decoded, &stored);
      ASSERT_EQ(a.ok(), b.ok());
      if (a.ok()) {
        ASSERT_EQ(*a, *b);
        ASSERT_EQ(*DecodeResult(EncodeResult(*a)), *a);
        // For UpdateReplicas, the result's `id` field holds the number of changes applied.
        applied_changes += std::holds_alternative<UpdateReplicas>(command.body) ? a->id : 0;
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

TEST(CatalogCodecTest, DecodingCorruptBytesNeverCrashes) {
  Catalog catalog = ClusterOf(4);
  ApplyOk({1, CreateCollection{Config("a", 0, 2), {{NodeId(1)}, {NodeId(2), NodeId(3)}}}},
          &catalog);
  ApplyOk({1, CreateCollection{Config("b"), {{NodeId(1)}}}}, &catalog);
  ApplyOk({1, DropCollection{"b"}}, &catalog);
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
