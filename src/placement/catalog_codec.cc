#include "placement/catalog_codec.h"

#include "base/check.h"
#include "placement/codec_helpers.h"

namespace vectron::placement {
namespace {

StatusOr<cluster::CollectionInfo> DecodeStoredCollection(const pb::Collection& in) {
  VECTRON_ASSIGN_OR_RETURN(cluster::CollectionInfo info, FromProto(in));
  VECTRON_RETURN_IF_ERROR(
      Annotate(ValidateCollectionConfig(info.config), "a stored collection is malformed"));
  if (info.config.replication_factor == 0) return Malformed("replication factor");
  for (auto& [field, index] : info.payload_schema) {
    VECTRON_RETURN_IF_ERROR(NormalizeStoredIndex(&index));
  }
  std::vector<HashRange> ranges;
  for (const cluster::ShardInfo& shard : info.shards) ranges.push_back(shard.range);
  if (!IsPartitionOf(ranges, {})) return Malformed("list of shards");
  return info;
}

Status CheckReplicaNodesExist(const std::vector<cluster::ShardReplica>& replicas,
                              const Catalog& catalog) {
  for (const cluster::ShardReplica& replica : replicas) {
    if (!catalog.nodes.contains(replica.node)) return Malformed("list of nodes");
  }
  return OkStatus();
}

}  // namespace

void CatalogToProto(const Catalog& catalog, pb::Catalog* out) {
  out->set_cluster_id(catalog.cluster_id);
  out->set_map_version(catalog.map_version);
  out->set_cluster_version(catalog.cluster_version);
  out->set_next_node(catalog.next_node.value());
  out->set_next_collection(catalog.next_collection.value());
  out->set_next_shard(catalog.next_shard.value());
  out->set_next_replica(catalog.next_replica.value());
  for (const auto& [name, info] : catalog.collections) ToProto(info, out->add_collections());
  for (const auto& [node, info] : catalog.nodes) ToProto(info, out->add_nodes());
  ToProto(catalog.placement, out->mutable_placement());
  out->mutable_placement()->set_size(catalog.placement_size);
  for (const cluster::Tombstone& tombstone : catalog.tombstones) {
    ToProto(tombstone, out->add_tombstones());
  }
  for (const auto& [node, generation] : catalog.generations) {
    pb::NodeGeneration* entry = out->add_generations();
    entry->set_node(node.value());
    ToProto(generation, entry->mutable_generation());
  }
  for (const auto& [name, key] : catalog.api_keys) ToProto(key, out->add_api_keys());
}

StatusOr<Catalog> CatalogFromProto(const pb::Catalog& in) {
  Catalog catalog;
  catalog.cluster_id = in.cluster_id();
  catalog.map_version = in.map_version();
  catalog.cluster_version = in.cluster_version();
  catalog.next_node = NodeId(in.next_node());
  catalog.next_collection = CollectionId(in.next_collection());
  catalog.next_shard = ShardId(in.next_shard());
  catalog.next_replica = ReplicaId(in.next_replica());
  for (const pb::Collection& collection : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(cluster::CollectionInfo info, DecodeStoredCollection(collection));
    std::string name = info.config.name;
    if (!catalog.collections.emplace(std::move(name), std::move(info)).second) {
      return Malformed("list of collections");
    }
  }
  for (const pb::Node& node : in.nodes()) {
    VECTRON_ASSIGN_OR_RETURN(cluster::NodeInfo info, FromProto(node));
    catalog.nodes.emplace(info.node, std::move(info));
  }
  VECTRON_ASSIGN_OR_RETURN(catalog.placement, FromProto(in.placement()));
  catalog.placement_size = in.placement().size();
  for (const pb::Tombstone& tombstone : in.tombstones()) {
    catalog.tombstones.insert(FromProto(tombstone));
  }
  for (const pb::NodeGeneration& entry : in.generations()) {
    catalog.generations[NodeId(entry.node())] = FromProto(entry.generation());
  }
  for (const pb::ApiKey& key : in.api_keys()) {
    VECTRON_ASSIGN_OR_RETURN(catalog.api_keys[key.name()], FromProto(key));
  }
  VECTRON_RETURN_IF_ERROR(CheckReplicaNodesExist(catalog.placement.replicas, catalog));
  for (const auto& [name, info] : catalog.collections) {
    for (const cluster::ShardInfo* shard : info.AllShards()) {
      VECTRON_RETURN_IF_ERROR(CheckReplicaNodesExist(shard->Copies(), catalog));
    }
  }
  return catalog;
}

std::string EncodeCheckpoint(const CheckpointState& state) {
  pb::Checkpoint out;
  out.set_applied_index(state.applied.value());
  CatalogToProto(state.catalog, out.mutable_catalog());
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
  VECTRON_ASSIGN_OR_RETURN(state.catalog, CatalogFromProto(in.catalog()));
  for (const pb::SessionEntry& entry : in.sessions()) {
    state.sessions.push_back({entry.key(), entry.value()});
  }
  return state;
}

}  // namespace vectron::placement
