#include "placement/catalog_codec.h"

#include "base/check.h"
#include "cluster/catalog_proto.h"

namespace vectron::placement {
namespace {

using cluster::catalog_proto::FromProto;
using cluster::catalog_proto::Malformed;
using cluster::catalog_proto::Serialize;
using cluster::catalog_proto::ToProto;

template <typename Message>
StatusOr<Message> Parse(std::string_view bytes, std::string_view what) {
  Message message;
  if (bytes.size() > INT32_MAX ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Malformed(what);
  }
  return message;
}

Status NormalizeStoredIndex(PayloadIndex* index) {
  return NormalizePayloadIndex(index).ok() ? OkStatus() : Malformed("payload index");
}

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

// Tries the conversions that applying `command` needs, such as those from integers to enums.
Status CheckValues(const Command& command) {
  switch (command.command_case()) {
    case Command::kInitCluster:
      for (const pb::Node& node : command.init_cluster().initial_members())
        VECTRON_RETURN_IF_ERROR(FromProto(node).status());
      return OkStatus();
    case Command::kSetNodeState:
      return cluster::catalog_proto::NodeStateOf(command.set_node_state().state()).status();
    case Command::kCreateCollection:
      return FromProto(command.create_collection().settings()).status();
    case Command::kChangeSettings:
      return FromProto(command.change_settings()).status();
    case Command::kSetPayloadIndex:
      return IndexChangeOf(command.set_payload_index()).status();
    case Command::kCreateApiKey:
      return FromProto(command.create_api_key()).status();
    case Command::kRaiseFences:
      return ScopesOf(command.raise_fences()).status();
    case Command::kUpdateReplicas:
      for (const pb::AdvanceResharding& advance : command.update_replicas().advanced())
        VECTRON_RETURN_IF_ERROR(StepOf(advance).status());
      return OkStatus();
    case Command::kRecoverPlacement:
      VECTRON_RETURN_IF_ERROR(FromProto(command.recover_placement().member()).status());
      return CatalogFromProto(command.recover_placement().newer()).status();
    case Command::kRegisterNode:
    case Command::kDropCollection:
    case Command::kPublishCollection:
    case Command::kChangeAliases:
    case Command::kSetReplicationFactor:
    case Command::kRequestShardCount:
    case Command::kRevokeApiKey:
    case Command::kAbortChanges:
    case Command::kChangePlacementGroup:
    case Command::kRecoverShard:
      return OkStatus();
    case Command::COMMAND_NOT_SET:
      break;
  }
  return Malformed("command (written by a newer version?)");
}

}  // namespace

std::string EncodeCommand(const Command& command) { return Serialize(command); }

StatusOr<Command> DecodeCommand(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(Command command, Parse<Command>(bytes, "command"));
  const size_t size = command.ByteSizeLong();
  command.DiscardUnknownFields();
  if (command.ByteSizeLong() != size) return Malformed("command (written by a newer version?)");
  VECTRON_RETURN_IF_ERROR(CheckValues(command));
  return command;
}

StatusOr<ReshardingStep> StepOf(const pb::AdvanceResharding& advance) {
  if (advance.step() == 0 || advance.step() > static_cast<uint32_t>(ReshardingStep::kAbort))
    return Malformed("resharding step");
  return static_cast<ReshardingStep>(advance.step());
}

StatusOr<FenceScopes> ScopesOf(const pb::RaiseFences& raise) {
  FenceScopes scopes;
  for (const pb::RaiseFences::Entry& entry : raise.entries()) {
    VECTRON_ASSIGN_OR_RETURN(scopes[entry.collection()],
                             cluster::catalog_proto::FenceScopeOf(entry.scope()));
  }
  return scopes;
}

StatusOr<cluster::SetPayloadIndex> IndexChangeOf(const pb::SetPayloadIndex& change) {
  VECTRON_ASSIGN_OR_RETURN(cluster::SetPayloadIndex result, FromProto(change));
  if (result.index.has_value()) VECTRON_RETURN_IF_ERROR(NormalizeStoredIndex(&*result.index));
  return result;
}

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

std::string EncodeResult(const CommandResult& result) {
  pb::CommandResult out;
  out.set_id(result.id);
  out.set_map_version(result.map_version);
  return Serialize(out);
}

StatusOr<CommandResult> DecodeResult(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(const pb::CommandResult in, Parse<pb::CommandResult>(bytes, "result"));
  return CommandResult{in.id(), in.map_version()};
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
