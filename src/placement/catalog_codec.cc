#include "placement/catalog_codec.h"

#include <fmt/format.h>

#include "base/check.h"
#include "cluster/catalog_proto.h"

namespace vectron {

using NodeGeneration = std::pair<NodeId, cluster::StoreGeneration>;
VECTRON_MAP_PROTO(NodeGeneration, internal::placement::NodeGeneration) {
  VECTRON_FIELD(node, value.first);
  VECTRON_FIELD(generation, value.second);
}

void MapPlacementSize(auto& io, auto& value, auto& message) {
  VECTRON_FIELD(size, value.placement_size);
}

VECTRON_MAP_PROTO(placement::Catalog, internal::placement::Catalog) {
  VECTRON_FIELDS(cluster_id, map_version, cluster_version, next_node, next_collection, next_shard,
                 next_replica, placement, tombstones, generations, dropped);
  if (message.has_standby() || value.standby != cluster::StandbyState())
    VECTRON_FIELD(standby, value.standby);
  MapPlacementSize(io, value, VECTRON_SUBMESSAGE(placement));
  VECTRON_KEYED_FIELD(collections, value.collections, config.name);
  VECTRON_KEYED_FIELD(nodes, value.nodes, node);
  VECTRON_KEYED_FIELD(api_keys, value.api_keys, name);
}

}  // namespace vectron

namespace vectron::placement {
namespace {

using cluster::catalog_proto::Serialize;

Status Malformed(std::string_view what) {
  return Corruption(fmt::format("the catalog's {} is malformed", what));
}

// The catalog has been validated before it was stored, so an invalid value in it is corruption.
Status AsCorruption(const Status& status) {
  return Corruption(fmt::format("the catalog is malformed: {}", std::string(status.message())));
}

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

Status CheckReplicaNodesExist(const std::vector<cluster::ShardReplica>& replicas,
                              const Catalog& catalog) {
  for (const cluster::ShardReplica& replica : replicas) {
    if (!catalog.nodes.contains(replica.node)) return Malformed("list of nodes");
  }
  return OkStatus();
}

Status CheckStoredCollection(cluster::CollectionInfo* stored, const Catalog& catalog) {
  cluster::CollectionInfo& info = *stored;
  VECTRON_RETURN_IF_ERROR(
      Annotate(ValidateCollectionConfig(info.config), "a stored collection is malformed"));
  if (info.config.replication_factor == 0) return Malformed("replication factor");
  for (auto& [field, index] : info.payload_schema) {
    VECTRON_RETURN_IF_ERROR(NormalizeStoredIndex(&index));
  }
  for (const cluster::ShardInfo* shard : info.AllShards())
    VECTRON_RETURN_IF_ERROR(CheckReplicaNodesExist(shard->Copies(), catalog));
  std::vector<HashRange> ranges;
  for (const cluster::ShardInfo& shard : info.shards) ranges.push_back(shard.range);
  return IsPartitionOf(ranges, {}) ? OkStatus() : Malformed("list of shards");
}

// Tries the conversions that applying `command` needs, such as those from integers to enums.
Status CheckValues(const Command& command) {
  switch (command.command_case()) {
    case Command::kInitCluster:
      for (const pb::Node& node : command.init_cluster().initial_members())
        VECTRON_RETURN_IF_ERROR(FromProto<cluster::NodeInfo>(node).status());
      return OkStatus();
    case Command::kSetNodeState:
      return StateOf(command.set_node_state()).status();
    case Command::kCreateCollection:
      return FromProto<cluster::CollectionSettings>(command.create_collection().settings())
          .status();
    case Command::kChangeSettings:
      return FromProto<cluster::ChangeSettings>(command.change_settings()).status();
    case Command::kChangeStandby:
      return FromProto<cluster::ChangeStandby>(command.change_standby()).status();
    case Command::kSetPayloadIndex:
      return IndexChangeOf(command.set_payload_index()).status();
    case Command::kCreateApiKey:
      return FromProto<ApiKey>(command.create_api_key()).status();
    case Command::kRaiseFences:
      return ScopesOf(command.raise_fences()).status();
    case Command::kUpdateReplicas:
      for (const pb::AdvanceResharding& advance : command.update_replicas().advanced())
        VECTRON_RETURN_IF_ERROR(StepOf(advance).status());
      return OkStatus();
    case Command::kRecoverPlacement:
      VECTRON_RETURN_IF_ERROR(
          FromProto<cluster::ShardReplica>(command.recover_placement().member()).status());
      return CatalogFromProto(command.recover_placement().newer()).status();
    case Command::kRegisterNode:
    case Command::kDropCollection:
    case Command::kRenameCollection:
    case Command::kUndeleteCollection:
    case Command::kCloneCollection:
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
  if (const Status values = CheckValues(command); !values.ok()) return AsCorruption(values);
  return command;
}

StatusOr<ReshardingStep> StepOf(const pb::AdvanceResharding& advance) {
  if (advance.step() == 0 || advance.step() > static_cast<uint32_t>(ReshardingStep::kAbort))
    return Malformed("resharding step");
  return static_cast<ReshardingStep>(advance.step());
}

StatusOr<cluster::NodeState> StateOf(const pb::SetNodeState& change) {
  if (change.state() == 0 || change.state() > static_cast<uint32_t>(cluster::NodeState::kRemoved))
    return Malformed("node state");
  return static_cast<cluster::NodeState>(change.state());
}

StatusOr<FenceScopes> ScopesOf(const pb::RaiseFences& raise) {
  FenceScopes scopes;
  for (const pb::RaiseFences::Entry& entry : raise.entries()) {
    if (entry.scope() > static_cast<uint32_t>(FenceScope::kAliasesAndSettings))
      return Malformed("fence scope");
    scopes[entry.collection()] = static_cast<FenceScope>(entry.scope());
  }
  return scopes;
}

StatusOr<cluster::SetPayloadIndex> IndexChangeOf(const pb::SetPayloadIndex& change) {
  VECTRON_ASSIGN_OR_RETURN(auto result, FromProto<cluster::SetPayloadIndex>(change));
  if (result.index.has_value()) VECTRON_RETURN_IF_ERROR(NormalizeStoredIndex(&*result.index));
  return result;
}

StatusOr<Catalog> CatalogFromProto(const pb::Catalog& in) {
  Catalog catalog;
  if (const Status read = FromProto(in, &catalog); !read.ok()) return AsCorruption(read);
  VECTRON_RETURN_IF_ERROR(CheckReplicaNodesExist(catalog.placement.replicas, catalog));
  for (auto& [name, info] : catalog.collections)
    VECTRON_RETURN_IF_ERROR(CheckStoredCollection(&info, catalog));
  for (cluster::DroppedCollection& dropped : catalog.dropped)
    VECTRON_RETURN_IF_ERROR(CheckStoredCollection(&dropped.collection, catalog));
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
  VECTRON_ASSIGN_OR_RETURN(state.catalog, CatalogFromProto(in.catalog()));
  for (const pb::SessionEntry& entry : in.sessions()) {
    state.sessions.push_back({entry.key(), entry.value()});
  }
  return state;
}

}  // namespace vectron::placement
