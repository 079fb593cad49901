#include "placement/commands.h"

#include <utility>

#include "cluster/catalog_proto.h"
#include "placement/catalog_codec.h"

namespace vectron::placement::commands {
namespace {

template <typename Id>
void AddIds(const std::vector<Id>& ids, google::protobuf::RepeatedField<uint64_t>* out) {
  for (const Id id : ids) out->Add(id.value());
}

void AddFences(const FenceVersions& fences, pb::FenceVersions* out) {
  for (const auto& [collection, version] : fences) {
    pb::FenceVersions::Entry* entry = out->add_entries();
    entry->set_collection(collection);
    entry->set_version(version);
  }
}

}  // namespace

Command InitCluster(const std::string& cluster_id, const std::vector<cluster::NodeInfo>& nodes,
                    uint32_t member_count) {
  Command command;
  pb::InitCluster* body = command.mutable_init_cluster();
  body->set_cluster_id(cluster_id);
  for (const cluster::NodeInfo& node : nodes) ToProto(node, body->add_initial_members());
  body->set_member_count(member_count);
  return command;
}

Command RegisterNode(const cluster::RegisterRequest& request) {
  Command command;
  pb::RegisterNode* body = command.mutable_register_node();
  ToProto(request.Node(), body);
  body->set_cluster_id(request.cluster_id);
  if (request.generation.number > 0) ToProto(request.generation, body->mutable_generation());
  return command;
}

Command SetNodeState(NodeId node, cluster::NodeState state, uint64_t map_version) {
  Command command;
  pb::SetNodeState* body = command.mutable_set_node_state();
  body->set_node(node.value());
  body->set_state(static_cast<uint32_t>(state));
  body->set_map_version(map_version);
  return command;
}

Command CreateCollection(const cluster::CollectionSettings& settings,
                         const Placements& placements) {
  Command command;
  pb::CreateCollection* body = command.mutable_create_collection();
  ToProto(settings, body->mutable_settings());
  for (const auto& nodes : placements) AddIds(nodes, body->add_placements()->mutable_nodes());
  return command;
}

Command DropCollection(const std::string& name) {
  Command command;
  command.mutable_drop_collection()->set_name(name);
  return command;
}

Command RenameCollection(const std::string& collection, const std::string& new_name) {
  Command command;
  command.mutable_rename_collection()->set_collection(collection);
  command.mutable_rename_collection()->set_new_name(new_name);
  return command;
}

Command UndeleteCollection(CollectionId id, const std::string& name) {
  Command command;
  command.mutable_undelete_collection()->set_id(id.value());
  command.mutable_undelete_collection()->set_name(name);
  return command;
}

Command CloneCollection(const cluster::CloneCollection& change) {
  Command command;
  ToProto(change, command.mutable_clone_collection());
  return command;
}

Command PublishCollection(const cluster::PublishCollection& change) {
  Command command;
  ToProto(change, command.mutable_publish_collection());
  return command;
}

Command ChangeSettings(const cluster::ChangeSettings& change) {
  Command command;
  ToProto(change, command.mutable_change_settings());
  return command;
}

Command ChangeAliases(const cluster::ChangeAliases& change) {
  Command command;
  ToProto(change, command.mutable_change_aliases());
  return command;
}

Command SetPayloadIndex(const cluster::SetPayloadIndex& change) {
  Command command;
  ToProto(change, command.mutable_set_payload_index());
  return command;
}

Command SetReplicationFactor(const std::string& collection, uint32_t factor) {
  Command command;
  command.mutable_set_replication_factor()->set_collection(collection);
  command.mutable_set_replication_factor()->set_replication_factor(factor);
  return command;
}

Command RequestShardCount(const std::string& collection, uint32_t shard_count) {
  Command command;
  command.mutable_request_shard_count()->set_collection(collection);
  command.mutable_request_shard_count()->set_shard_count(shard_count);
  return command;
}

Command ChangeStandby(const cluster::ChangeStandby& change) {
  Command command;
  ToProto(change, command.mutable_change_standby());
  return command;
}

Command CreateApiKey(const ApiKey& key) {
  Command command;
  ToProto(key, command.mutable_create_api_key());
  return command;
}

Command RevokeApiKey(const std::string& name) {
  Command command;
  command.set_revoke_api_key(name);
  return command;
}

Command RaiseFences(const FenceScopes& scopes) {
  Command command;
  pb::RaiseFences* body = command.mutable_raise_fences();
  for (const auto& [collection, scope] : scopes) {
    pb::RaiseFences::Entry* entry = body->add_entries();
    entry->set_collection(collection);
    entry->set_scope(static_cast<uint32_t>(scope));
  }
  return command;
}

Command AbortChanges(const FenceVersions& fences) {
  Command command;
  AddFences(fences, command.mutable_abort_changes());
  return command;
}

Command WithEnforcedFences(Command command, const FenceVersions& fences) {
  AddFences(fences, command.mutable_enforced_fences());
  return command;
}

Command ChangePlacementGroup(pb::ReplicaChange change, uint32_t size) {
  Command command;
  *command.mutable_change_placement_group()->mutable_change() = std::move(change);
  command.mutable_change_placement_group()->set_size(size);
  return command;
}

Command UpdateReplicas(pb::UpdateReplicas update) {
  Command command;
  *command.mutable_update_replicas() = std::move(update);
  return command;
}

pb::ReplicaChange ReplicaChange(GroupId group, uint64_t conf_version,
                                const std::vector<NodeId>& add,
                                const std::vector<ReplicaId>& remove) {
  pb::ReplicaChange change;
  change.set_group(group.value());
  change.set_conf_version(conf_version);
  AddIds(add, change.mutable_add_nodes());
  AddIds(remove, change.mutable_remove_replicas());
  return change;
}

pb::BeginResharding BeginResharding(const cluster::CollectionInfo& collection,
                                    const std::vector<ShardId>& sources,
                                    const std::vector<HashRange>& ranges,
                                    const Placements& placements, LogIndex start_index) {
  pb::BeginResharding begin;
  begin.set_collection(collection.config.name);
  begin.set_fence_version(collection.fence_version());
  begin.set_requested_shard_count(collection.requested_shard_count);
  AddIds(sources, begin.mutable_sources());
  for (const HashRange& range : ranges) ToProto(range, begin.add_ranges());
  for (const auto& nodes : placements) AddIds(nodes, begin.add_placements()->mutable_nodes());
  begin.set_start_index(start_index.value());
  return begin;
}

pb::AdvanceResharding AdvanceResharding(const cluster::CollectionInfo& collection,
                                        ReshardingStep step) {
  pb::AdvanceResharding advance;
  advance.set_collection(collection.config.name);
  advance.set_first_target(collection.resharding->targets.front().id.value());
  advance.set_step(static_cast<uint32_t>(step));
  return advance;
}

Command RecoverShard(const cluster::ShardInfo& shard, ReplicaId survivor) {
  Command command;
  pb::RecoverShard* body = command.mutable_recover_shard();
  body->set_shard(shard.id.value());
  body->set_conf_version(shard.epoch.conf_version);
  body->set_survivor(survivor.value());
  return command;
}

Command RefillShard(const cluster::ShardInfo& shard, NodeId node) {
  Command command = RecoverShard(shard, /*survivor=*/ReplicaId());
  command.mutable_recover_shard()->set_refill_node(node.value());
  return command;
}

Command RecoverPlacement(const cluster::ShardReplica& member, const std::vector<NodeId>& lost_nodes,
                         const cluster::ClusterMap* newer_map) {
  Command command;
  pb::RecoverPlacement* body = command.mutable_recover_placement();
  ToProto(member, body->mutable_member());
  AddIds(lost_nodes, body->mutable_lost_nodes());
  if (newer_map != nullptr) ToProto(CatalogFromMap(*newer_map), body->mutable_newer());
  return command;
}

}  // namespace vectron::placement::commands
