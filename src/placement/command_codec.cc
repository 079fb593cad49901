#include "placement/catalog_codec.h"
#include "placement/codec_helpers.h"

// Serialization of commands and their results. The catalog is serialized in catalog_codec.cc.

namespace vectron::placement {
namespace {

using vectron::placement::FromProto;
using vectron::placement::ToProto;
using Body = decltype(Command::body);

void Encode(const InitCluster& command, pb::Command* out) {
  out->mutable_init_cluster()->set_cluster_id(command.cluster_id);
  for (const cluster::NodeInfo& initial_member : command.initial_members) {
    ToProto(initial_member, out->mutable_init_cluster()->add_initial_members());
  }
  out->mutable_init_cluster()->set_member_count(command.member_count);
}

StatusOr<Body> Decode(const pb::InitCluster& in) {
  InitCluster command;
  command.cluster_id = in.cluster_id();
  command.member_count = in.member_count();
  for (const pb::Node& initial_member : in.initial_members()) {
    VECTRON_ASSIGN_OR_RETURN(cluster::NodeInfo info, FromProto(initial_member));
    command.initial_members.push_back(std::move(info));
  }
  return command;
}

void Encode(const RegisterNode& command, pb::Command* out) {
  pb::RegisterNode* body = out->mutable_register_node();
  WriteNodeFields(command.info, body);
  body->set_cluster_id(command.cluster_id);
  body->set_displaced_node(command.displaced_node.value());
  body->set_remove_displaced(command.remove_displaced);
  if (command.generation.number > 0) ToProto(command.generation, body->mutable_generation());
}

StatusOr<Body> Decode(const pb::RegisterNode& in) {
  return RegisterNode{ReadNodeFields(in), in.cluster_id(), NodeId(in.displaced_node()),
                      in.remove_displaced(), FromProto(in.generation())};
}

void Encode(const SetNodeState& command, pb::Command* out) {
  out->mutable_set_node_state()->set_node(command.node.value());
  out->mutable_set_node_state()->set_state(static_cast<uint32_t>(command.state));
  out->mutable_set_node_state()->set_map_version(command.map_version);
}

StatusOr<Body> Decode(const pb::SetNodeState& in) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::NodeState state, NodeStateOf(in.state()));
  return SetNodeState{NodeId(in.node()), state, in.map_version()};
}

using Placements = std::vector<std::vector<NodeId>>;

void ToProto(const Placements& placements,
             google::protobuf::RepeatedPtrField<pb::ShardPlacement>* out) {
  for (const std::vector<NodeId>& nodes : placements) {
    pb::ShardPlacement* placement = out->Add();
    for (const NodeId node : nodes) placement->add_nodes(node.value());
  }
}

Placements FromProto(const google::protobuf::RepeatedPtrField<pb::ShardPlacement>& in) {
  Placements placements;
  for (const pb::ShardPlacement& placement : in) {
    placements.emplace_back(placement.nodes().begin(), placement.nodes().end());
  }
  return placements;
}

void Encode(const CreateCollection& command, pb::Command* out) {
  pb::CreateCollection* body = out->mutable_create_collection();
  ToProto(cluster::CollectionSettings{command.config, command.attributes, command.ranges},
          body->mutable_settings());
  ToProto(command.placements, body->mutable_placements());
}

StatusOr<Body> Decode(const pb::CreateCollection& in) {
  VECTRON_ASSIGN_OR_RETURN(cluster::CollectionSettings settings, FromProto(in.settings()));
  return CreateCollection{std::move(settings.config), FromProto(in.placements()),
                          std::move(settings.attributes), std::move(settings.initial_ranges)};
}

void Encode(const RequestShardCount& command, pb::Command* out) {
  out->mutable_request_shard_count()->set_collection(command.collection);
  out->mutable_request_shard_count()->set_shard_count(command.shard_count);
}

void Encode(const DropCollection& command, pb::Command* out) {
  out->mutable_drop_collection()->set_name(command.name);
}

void Encode(const SetReplicationFactor& command, pb::Command* out) {
  out->mutable_set_replication_factor()->set_collection(command.collection);
  out->mutable_set_replication_factor()->set_replication_factor(command.replication_factor);
}

void ToProto(const ReplicaChange& change, pb::ReplicaChange* out) {
  out->set_group(change.group.value());
  out->set_conf_version(change.conf_version);
  for (const NodeId node : change.add) out->add_add_nodes(node.value());
  for (const ReplicaId replica : change.remove) out->add_remove_replicas(replica.value());
  for (const ReplicaId replica : change.keep) out->add_keep_replicas(replica.value());
  for (const NodeId node : change.add_read) out->add_add_read_nodes(node.value());
  for (const ReplicaId replica : change.remove_read) out->add_remove_read_replicas(replica.value());
  for (const ReplicaId replica : change.caught_up_read)
    out->add_caught_up_read_replicas(replica.value());
}

ReplicaChange FromProto(const pb::ReplicaChange& in) {
  ReplicaChange change{GroupId(in.group()), in.conf_version(), {}, {}};
  for (const uint64_t node : in.add_nodes()) change.add.push_back(NodeId(node));
  for (const uint64_t replica : in.remove_replicas()) change.remove.push_back(ReplicaId(replica));
  for (const uint64_t replica : in.keep_replicas()) change.keep.push_back(ReplicaId(replica));
  for (const uint64_t node : in.add_read_nodes()) change.add_read.emplace_back(node);
  for (const uint64_t replica : in.remove_read_replicas()) change.remove_read.emplace_back(replica);
  for (const uint64_t replica : in.caught_up_read_replicas())
    change.caught_up_read.emplace_back(replica);
  return change;
}

void Encode(const ChangePlacementGroup& command, pb::Command* out) {
  ToProto(command.change, out->mutable_change_placement_group()->mutable_change());
  out->mutable_change_placement_group()->set_size(command.size);
}

StatusOr<Body> Decode(const pb::ChangePlacementGroup& in) {
  return ChangePlacementGroup{FromProto(in.change()), in.size()};
}

void Encode(const UpdateReplicas& command, pb::Command* out) {
  pb::UpdateReplicas* body = out->mutable_update_replicas();
  for (const CompletedChange& completion : command.completed) {
    pb::CompletedChange* s = body->add_completed();
    s->set_group(completion.group.value());
    s->set_conf_version(completion.conf_version);
  }
  for (const cluster::Tombstone& tombstone : command.destroyed) {
    ToProto(tombstone, body->add_destroyed());
  }
  for (const ReplicaChange& change : command.changes) {
    ToProto(change, body->add_changes());
  }
  for (const BeginResharding& begun : command.begun) {
    pb::BeginResharding* message = body->add_begun();
    message->set_collection(begun.collection);
    message->set_fence_version(begun.fence_version);
    message->set_requested_shard_count(begun.requested_shard_count);
    for (const ShardId source : begun.sources) message->add_sources(source.value());
    ToProto(begun.ranges, message->mutable_ranges());
    ToProto(begun.placements, message->mutable_placements());
    message->set_start_index(begun.start_index.value());
  }
  for (const AdvanceResharding& advanced : command.advanced) {
    pb::AdvanceResharding* message = body->add_advanced();
    message->set_collection(advanced.collection);
    message->set_first_target(advanced.first_target.value());
    message->set_step(static_cast<uint32_t>(advanced.step));
  }
}

StatusOr<Body> Decode(const pb::UpdateReplicas& in) {
  UpdateReplicas command;
  for (const pb::CompletedChange& s : in.completed()) {
    command.completed.push_back({GroupId(s.group()), s.conf_version()});
  }
  for (const pb::Tombstone& tombstone : in.destroyed()) {
    command.destroyed.push_back(FromProto(tombstone));
  }
  for (const pb::ReplicaChange& c : in.changes()) {
    command.changes.push_back(FromProto(c));
  }
  for (const pb::BeginResharding& begun : in.begun()) {
    command.begun.push_back(
        {begun.collection(), begun.fence_version(), begun.requested_shard_count(),
         std::vector<ShardId>(begun.sources().begin(), begun.sources().end()),
         FromProto(begun.ranges()), FromProto(begun.placements()), LogIndex(begun.start_index())});
  }
  using Step = AdvanceResharding::Step;
  for (const pb::AdvanceResharding& advanced : in.advanced()) {
    if (advanced.step() == 0 || advanced.step() > static_cast<uint32_t>(Step::kAbort)) {
      return Malformed("resharding step");
    }
    command.advanced.push_back({advanced.collection(), ShardId(advanced.first_target()),
                                static_cast<Step>(advanced.step())});
  }
  return command;
}

void Encode(const SetPayloadIndex& command, pb::Command* out) {
  ToProto(command, out->mutable_set_payload_index());
}

StatusOr<Body> Decode(const pb::SetPayloadIndex& in) {
  VECTRON_ASSIGN_OR_RETURN(SetPayloadIndex command, FromProto(in));
  if (command.index.has_value()) VECTRON_RETURN_IF_ERROR(NormalizeStoredIndex(&*command.index));
  return command;
}

void Encode(const RecoverShard& command, pb::Command* out) {
  pb::RecoverShard* body = out->mutable_recover_shard();
  body->set_shard(command.shard.value());
  body->set_conf_version(command.conf_version);
  body->set_survivor(command.survivor.value());

  body->set_refill_node(command.refill_node.value());
}

void Encode(const RecoverPlacement& command, pb::Command* out) {
  pb::RecoverPlacement* body = out->mutable_recover_placement();
  ToProto(command.member, body->mutable_member());
  for (const NodeId node : command.lost_nodes) body->add_lost_nodes(node.value());
  if (command.newer.has_value()) CatalogToProto(*command.newer, body->mutable_newer());
}

StatusOr<Body> Decode(const pb::RecoverPlacement& in) {
  RecoverPlacement command;
  VECTRON_ASSIGN_OR_RETURN(command.member, FromProto(in.member()));
  for (const uint64_t node : in.lost_nodes()) command.lost_nodes.push_back(NodeId(node));
  if (in.has_newer()) {
    VECTRON_ASSIGN_OR_RETURN(command.newer, CatalogFromProto(in.newer()));
  }
  return command;
}

void Encode(const ChangeSettings& command, pb::Command* out) {
  ToProto(command, out->mutable_change_settings());
}

void Encode(const ChangeAliases& command, pb::Command* out) {
  ToProto(command, out->mutable_change_aliases());
}

void Encode(const PublishCollection& command, pb::Command* out) {
  ToProto(command, out->mutable_publish_collection());
}

void Encode(const RaiseFences& command, pb::Command* out) {
  pb::RaiseFences* body = out->mutable_raise_fences();
  for (const auto& [collection, scope] : command.scopes) {
    pb::RaiseFences::Entry* entry = body->add_entries();
    entry->set_collection(collection);
    entry->set_scope(static_cast<uint32_t>(scope));
  }
}

StatusOr<Body> Decode(const pb::RaiseFences& in) {
  RaiseFences command;
  for (const pb::RaiseFences::Entry& entry : in.entries()) {
    VECTRON_ASSIGN_OR_RETURN(command.scopes[entry.collection()], FenceScopeOf(entry.scope()));
  }
  return command;
}

void ToProto(const FenceVersions& fences, pb::FenceVersions* out) {
  for (const auto& [collection, version] : fences) {
    pb::FenceVersions::Entry* entry = out->add_entries();
    entry->set_collection(collection);
    entry->set_version(version);
  }
}

FenceVersions FromProto(const pb::FenceVersions& in) {
  FenceVersions fences;
  for (const auto& entry : in.entries()) fences[entry.collection()] = entry.version();
  return fences;
}

void Encode(const AbortChanges& command, pb::Command* out) {
  ToProto(command.fences, out->mutable_abort_changes());
}

void Encode(const CreateApiKey& command, pb::Command* out) {
  ToProto(command.key, out->mutable_create_api_key());
}

StatusOr<Body> Decode(const pb::ApiKey& in) {
  VECTRON_ASSIGN_OR_RETURN(ApiKey key, FromProto(in));
  return CreateApiKey{std::move(key)};
}

void Encode(const RevokeApiKey& command, pb::Command* out) {
  out->set_revoke_api_key(command.name);
}

StatusOr<Body> DecodeBody(const pb::Command& in) {
  switch (in.command_case()) {
    case pb::Command::kInitCluster:
      return Decode(in.init_cluster());
    case pb::Command::kRegisterNode:
      return Decode(in.register_node());
    case pb::Command::kCreateCollection:
      return Decode(in.create_collection());
    case pb::Command::kDropCollection:
      return DropCollection{in.drop_collection().name()};
    case pb::Command::kSetNodeState:
      return Decode(in.set_node_state());
    case pb::Command::kSetReplicationFactor:
      return SetReplicationFactor{in.set_replication_factor().collection(),
                                  in.set_replication_factor().replication_factor()};
    case pb::Command::kChangePlacementGroup:
      return Decode(in.change_placement_group());
    case pb::Command::kUpdateReplicas:
      return Decode(in.update_replicas());
    case pb::Command::kSetPayloadIndex:
      return Decode(in.set_payload_index());
    case pb::Command::kRecoverShard:
      return RecoverShard{ShardId(in.recover_shard().shard()), in.recover_shard().conf_version(),
                          ReplicaId(in.recover_shard().survivor()),
                          NodeId(in.recover_shard().refill_node())};
    case pb::Command::kRecoverPlacement:
      return Decode(in.recover_placement());
    case pb::Command::kChangeSettings:
      return FromProto(in.change_settings());
    case pb::Command::kChangeAliases:
      return FromProto(in.change_aliases());
    case pb::Command::kRaiseFences:
      return Decode(in.raise_fences());
    case pb::Command::kAbortChanges:
      return AbortChanges{FromProto(in.abort_changes())};
    case pb::Command::kCreateApiKey:
      return Decode(in.create_api_key());
    case pb::Command::kRevokeApiKey:
      return RevokeApiKey{in.revoke_api_key()};
    case pb::Command::kPublishCollection:
      return FromProto(in.publish_collection());
    case pb::Command::kRequestShardCount:
      return RequestShardCount{in.request_shard_count().collection(),
                               in.request_shard_count().shard_count()};
    case pb::Command::COMMAND_NOT_SET:
      break;
  }
  return Malformed("command (written by a newer version?)");
}

}  // namespace

std::string EncodeCommand(const Command& command) {
  pb::Command out;
  out.set_time_ms(command.time_ms);
  std::visit([&](const auto& body) { Encode(body, &out); }, command.body);
  if (command.enforced_fences.has_value()) {
    ToProto(*command.enforced_fences, out.mutable_enforced_fences());
  }
  return Serialize(out);
}

StatusOr<Command> DecodeCommand(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(pb::Command in, Parse<pb::Command>(bytes, "command"));
  // Ignoring a field that other replicas act on would make this replica diverge.
  const size_t size = in.ByteSizeLong();
  in.DiscardUnknownFields();
  if (in.ByteSizeLong() != size) return Malformed("command (written by a newer version?)");
  Command command;
  if (in.has_enforced_fences()) command.enforced_fences = FromProto(in.enforced_fences());
  command.time_ms = in.time_ms();
  VECTRON_ASSIGN_OR_RETURN(command.body, DecodeBody(in));
  return command;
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

}  // namespace vectron::placement
