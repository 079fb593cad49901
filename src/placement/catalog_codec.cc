#include "placement/catalog_codec.h"

#include "base/check.h"
#include "model/payload/index_message.h"
#include "placement/values_codec.h"

namespace vectron::placement {
namespace {

using vectron::placement::FromProto;
using vectron::placement::ToProto;

using ProtoReplicas = google::protobuf::RepeatedPtrField<pb::Replica>;

void ToProto(const std::vector<cluster::ShardReplica>& replicas, ProtoReplicas* out) {
  for (const cluster::ShardReplica& replica : replicas) {
    pb::Replica* r = out->Add();
    r->set_replica(replica.replica.value());
    r->set_node(replica.node.value());
    const bool is_member = replica.state == cluster::ReplicaState::kMember;
    r->set_state(is_member ? 0 : static_cast<uint32_t>(replica.state));
    r->set_successor_of(replica.successor_of.value());
  }
}

StatusOr<std::vector<cluster::ShardReplica>> FromProto(const ProtoReplicas& in) {
  std::vector<cluster::ShardReplica> replicas;
  for (const pb::Replica& r : in) {
    if (r.state() > 3) return Malformed("replica state");
    const auto state = r.state() == 0 ? cluster::ReplicaState::kMember
                                      : static_cast<cluster::ReplicaState>(r.state());
    replicas.push_back(
        {ReplicaId(r.replica()), NodeId(r.node()), state, ReplicaId(r.successor_of())});
  }
  return replicas;
}

void ToProto(const cluster::CollectionInfo& info, pb::Collection* out) {
  out->set_id(info.id.value());
  ToProto(cluster::CollectionSettings{info.config, info.attributes}, out->mutable_settings());
  for (const cluster::ShardInfo& shard : info.shards) {
    pb::Shard* s = out->add_shards();
    s->set_id(shard.id.value());
    s->set_first(shard.range.first);
    s->set_last(shard.range.last);
    s->set_version(shard.epoch.version);
    s->set_conf_version(shard.epoch.conf_version);
    ToProto(shard.replicas, s->mutable_replicas());
    s->set_fence_by_name(shard.fence.by_name);
    s->set_fence_by_alias(shard.fence.by_alias);
  }
  out->set_created_at_ms(info.created_at_ms);
  for (const auto& [field, index] : info.payload_schema) {
    pb::PayloadField* entry = out->add_payload_schema();
    entry->set_field(field);
    FillPayloadIndex(index, entry->mutable_index());
  }
  for (const std::string& alias : info.aliases) out->add_aliases(alias);
  out->set_changing(static_cast<uint32_t>(info.changing));
}

StatusOr<cluster::CollectionInfo> FromProto(const pb::Collection& in) {
  cluster::CollectionInfo info;
  info.id = CollectionId(in.id());
  VECTRON_ASSIGN_OR_RETURN(cluster::CollectionSettings settings, SettingsFromProto(in.settings()));
  info.config = std::move(settings.config);
  info.attributes = std::move(settings.attributes);
  VECTRON_RETURN_IF_ERROR(
      Annotate(ValidateCollectionConfig(info.config), "a stored collection is malformed"));
  if (info.config.replication_factor == 0) return Malformed("replication factor");
  info.created_at_ms = in.created_at_ms();
  info.aliases = {in.aliases().begin(), in.aliases().end()};
  VECTRON_ASSIGN_OR_RETURN(info.changing, FenceScopeOf(in.changing()));
  for (const pb::PayloadField& entry : in.payload_schema()) {
    VECTRON_ASSIGN_OR_RETURN(info.payload_schema[entry.field()], FromProto(entry.index()));
  }
  uint64_t expected_first = 0;
  for (const pb::Shard& s : in.shards()) {
    cluster::ShardInfo shard;
    shard.id = ShardId(s.id());
    shard.collection = info.id;
    shard.range = {s.first(), s.last()};
    shard.epoch = {s.version(), s.conf_version()};
    shard.fence = {s.fence_by_name(), s.fence_by_alias()};
    VECTRON_ASSIGN_OR_RETURN(shard.replicas, FromProto(s.replicas()));
    if (s.first() != expected_first || s.last() < s.first()) return Malformed("shard range");
    expected_first = s.last() + 1;  // wraps to 0 after the last shard
    info.shards.push_back(std::move(shard));
  }
  if (info.shards.empty() || expected_first != 0) return Malformed("list of shards");
  return info;
}

void ToProto(const Catalog& catalog, pb::Catalog* out) {
  out->set_cluster_id(catalog.cluster_id);
  out->set_map_version(catalog.map_version);
  out->set_next_node(catalog.next_node.value());
  out->set_next_collection(catalog.next_collection.value());
  out->set_next_shard(catalog.next_shard.value());
  out->set_next_replica(catalog.next_replica.value());
  for (const auto& [name, info] : catalog.collections) ToProto(info, out->add_collections());
  for (const auto& [node, info] : catalog.nodes) ToProto(info, out->add_nodes());
  out->mutable_placement()->set_conf_version(catalog.placement.conf_version);
  ToProto(catalog.placement.replicas, out->mutable_placement()->mutable_replicas());
  out->mutable_placement()->set_size(catalog.placement_size);
  for (const cluster::Tombstone& tombstone : catalog.tombstones) {
    ToProto(tombstone, out->add_tombstones());
  }
  for (const auto& [node, generation] : catalog.generations) {
    pb::NodeGeneration* entry = out->add_generations();
    entry->set_node(node.value());
    ToProto(generation, entry->mutable_generation());
  }
}

Status CheckNodes(const std::vector<cluster::ShardReplica>& replicas, const Catalog& catalog) {
  for (const cluster::ShardReplica& replica : replicas) {
    if (!catalog.nodes.contains(replica.node)) return Malformed("list of nodes");
  }
  return OkStatus();
}

StatusOr<Catalog> FromProto(const pb::Catalog& in) {
  Catalog catalog;
  catalog.cluster_id = in.cluster_id();
  catalog.map_version = in.map_version();
  catalog.next_node = NodeId(in.next_node());
  catalog.next_collection = CollectionId(in.next_collection());
  catalog.next_shard = ShardId(in.next_shard());
  catalog.next_replica = ReplicaId(in.next_replica());
  for (const pb::Collection& collection : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(cluster::CollectionInfo info, FromProto(collection));
    std::string name = info.config.name;
    if (!catalog.collections.emplace(std::move(name), std::move(info)).second) {
      return Malformed("list of collections");
    }
  }
  for (const pb::Node& node : in.nodes()) {
    VECTRON_ASSIGN_OR_RETURN(cluster::NodeInfo info, FromProto(node));
    catalog.nodes.emplace(info.node, std::move(info));
  }
  if (in.has_placement()) {
    catalog.placement.conf_version = in.placement().conf_version();
    VECTRON_ASSIGN_OR_RETURN(catalog.placement.replicas, FromProto(in.placement().replicas()));
    catalog.placement_size = in.placement().size();
  } else if (!catalog.cluster_id.empty()) {
    // Legacy format from when every cluster was a single node.
    catalog.placement.replicas = {{ReplicaId(1), NodeId(1)}};
    catalog.nodes[NodeId(1)].node = NodeId(1);
  }
  for (const pb::Tombstone& tombstone : in.tombstones()) {
    catalog.tombstones.insert(FromProto(tombstone));
  }
  for (const pb::NodeGeneration& entry : in.generations()) {
    catalog.generations[NodeId(entry.node())] = FromProto(entry.generation());
  }
  VECTRON_RETURN_IF_ERROR(CheckNodes(catalog.placement.replicas, catalog));
  for (const auto& [name, info] : catalog.collections) {
    for (const cluster::ShardInfo& shard : info.shards) {
      VECTRON_RETURN_IF_ERROR(CheckNodes(shard.replicas, catalog));
    }
  }
  return catalog;
}

}  // namespace

std::string EncodeCheckpoint(const CheckpointState& state) {
  pb::Checkpoint out;
  out.set_applied_index(state.applied.value());
  ToProto(state.catalog, out.mutable_catalog());
  for (const consensus::SessionChange& change : state.sessions) {
    VECTRON_CHECK(change.value.has_value());
    pb::SessionEntry* entry = out.add_sessions();
    entry->set_key(change.key);
    entry->set_value(*change.value);
  }
  return Serialize(out);
}

StatusOr<CheckpointState> DecodeCheckpoint(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(const pb::Checkpoint in, Parse<pb::Checkpoint>(bytes, "checkpoint"));
  CheckpointState state;
  state.applied = LogIndex(in.applied_index());
  VECTRON_ASSIGN_OR_RETURN(state.catalog, FromProto(in.catalog()));
  for (const pb::SessionEntry& entry : in.sessions()) {
    state.sessions.push_back({entry.key(), entry.value()});
  }
  return state;
}

}  // namespace vectron::placement
