#include "api/grpc/grpc_cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "api/grpc/grpc_convert.h"

namespace vectron::api {
namespace {

void FillReplicaStatus(const cluster::ReplicaReport& replica, v1::ReplicaStatus* out) {
  out->set_shard_id(replica.shard.value());
  out->set_replica_id(replica.replica.value());
  out->set_is_leader(replica.is_leader);
  out->set_term(replica.term.value());
  out->set_applied_index(replica.stats.applied.value());
  out->set_failure(replica.failure);
  FillStats(replica.stats, out->mutable_stats());
}

void FillNode(const cluster::ClusterStatus::Node& node, v1::WorkerStatus* out) {
  out->set_node_id(node.info.node.value());
  out->set_internal_address(node.info.addresses.internal);
  out->set_http_address(node.info.addresses.http);
  out->set_grpc_address(node.info.addresses.grpc);
  if (node.info.roles.placement) out->add_roles(v1::ROLE_PLACEMENT);
  if (node.info.roles.worker) out->add_roles(v1::ROLE_WORKER);
  if (node.info.roles.gateway) out->add_roles(v1::ROLE_GATEWAY);
  out->set_state(static_cast<v1::WorkerState>(node.info.state));
  for (const auto& [key, value] : node.info.labels) (*out->mutable_labels())[key] = value;
  out->set_version_min(node.info.versions.min);
  out->set_version_max(node.info.versions.max);
  out->set_alive(node.alive);
  if (node.last_heartbeat_ms_ago.has_value()) {
    out->set_last_heartbeat_ms_ago(*node.last_heartbeat_ms_ago);
  }
  for (const cluster::ReplicaReport& replica : node.replicas) {
    FillReplicaStatus(replica, out->add_replicas());
  }
}

void FillGroup(const cluster::ClusterStatus::Group& group, v1::GroupStatus* out) {
  if (!group.collection.empty()) {
    out->set_collection(group.collection);
    out->set_shard_id(group.group.value());
    out->set_hash_first(group.range.first);
    out->set_hash_last(group.range.last);
  }
  out->mutable_epoch()->set_version(group.epoch.version);
  out->mutable_epoch()->set_conf_version(group.epoch.conf_version);
  if (group.leader.has_value()) out->set_leader_node_id(group.leader->value());
  out->set_term(group.term.value());
  out->set_replica_count(group.replica_count);
  out->set_blocked_reason(group.blocked_reason);
  for (const cluster::ClusterStatus::Replica& replica : group.replicas) {
    v1::GroupStatus::Replica* message = out->add_replicas();
    message->set_replica_id(replica.info.replica.value());
    message->set_node_id(replica.info.node.value());
    message->set_state(static_cast<v1::MemberState>(replica.info.state));
    message->set_live(replica.live);
    message->set_applied_index(replica.applied.value());
    message->set_lag(replica.lag);
    message->set_point_count(replica.point_count);
    message->set_store_bytes(replica.store_bytes);
    message->set_failure(replica.failure);
  }
}

StatusOr<Access> ToAccess(v1::AccessLevel level) {
  if (v1::AccessLevel_IsValid(level)) return static_cast<Access>(level);
  return InvalidArgument(fmt::format("{} is not an access level", static_cast<int>(level)));
}

}  // namespace

void FillClusterStatus(const cluster::ClusterStatus& status, v1::ClusterStatusResponse* out) {
  out->set_cluster_id(status.cluster_id);
  out->set_map_version(status.map_version);
  out->set_cluster_version(status.cluster_version);
  if (status.placement_leader.has_value()) {
    out->set_placement_leader_node_id(status.placement_leader->value());
  }
  for (const cluster::ClusterStatus::Node& node : status.nodes) FillNode(node, out->add_workers());
  for (const cluster::ClusterStatus::Group& group : status.groups)
    FillGroup(group, out->add_groups());
  out->set_placement_error(status.placement_error);
}

void FillVerifyReport(const gateway::VerifyReport& report, v1::VerifyShardResponse* out) {
  out->set_log_index(report.index.value());
  out->set_equal(std::all_of(report.replicas.begin(), report.replicas.end(),
                             [&](const gateway::VerifyReport::Replica& replica) {
                               return replica.content.ok() &&
                                      *replica.content == report.replicas.front().content.value();
                             }));
  for (const gateway::VerifyReport::Replica& replica : report.replicas) {
    v1::VerifyShardResponse::Replica* message = out->add_replicas();
    message->set_node_id(replica.info.node.value());
    message->set_replica_id(replica.info.replica.value());
    if (replica.content.ok()) {
      message->set_point_count(replica.content->point_count);
      message->set_content_hash(
          fmt::format("{:016x}{:016x}", replica.content->high, replica.content->low));
    } else {
      message->set_failure(replica.content.status().ToString());
    }
  }
}

void FillCompactReport(const gateway::CompactReport& report, v1::CompactShardResponse* out) {
  out->set_log_index(report.index.value());
  for (const gateway::CompactReport::Replica& replica : report.replicas) {
    v1::CompactShardResponse::Replica* message = out->add_replicas();
    message->set_node_id(replica.info.node.value());
    message->set_replica_id(replica.info.replica.value());
    if (replica.result.ok()) {
      message->set_store_bytes(replica.result->store_bytes);
    } else {
      message->set_failure(
          replica.result.status().ToString(absl::StatusToStringMode::kWithNoExtraData));
    }
  }
}

StatusOr<cluster::ClusterChange> ToClusterChange(const v1::ChangeClusterRequest& request) {
  using Request = v1::ChangeClusterRequest;
  switch (request.change_case()) {
    case Request::kSetReplicationFactor: {
      const v1::SetReplicationFactor& change = request.set_replication_factor();
      return cluster::SetReplicationFactor{change.collection(), change.replication_factor()};
    }
    case Request::kMoveReplica: {
      const v1::MoveReplica& change = request.move_replica();
      return cluster::MoveReplica{ShardId(change.shard_id()), NodeId(change.from_node_id()),
                                  NodeId(change.to_node_id())};
    }
    case Request::kTransferLeadership: {
      const v1::TransferLeadership& change = request.transfer_leadership();
      return cluster::TransferLeadership{ShardId(change.shard_id()), NodeId(change.to_node_id())};
    }
    case Request::kDrainNode:
      return cluster::DrainNode{NodeId(request.drain_node().node_id())};
    case Request::kUndrainNode:
      return cluster::UndrainNode{NodeId(request.undrain_node().node_id())};
    case Request::kRemoveNode:
      return cluster::RemoveNode{NodeId(request.remove_node().node_id())};
    case Request::kAddPlacementMember:
      return cluster::AddPlacementMember{NodeId(request.add_placement_member().node_id())};
    case Request::kRemovePlacementMember:
      return cluster::RemovePlacementMember{NodeId(request.remove_placement_member().node_id())};
    case Request::kRecoverShard:
      return cluster::RecoverShard{ShardId(request.recover_shard().shard_id()),
                                   request.recover_shard().accept_data_loss()};
    case Request::CHANGE_NOT_SET:
      break;
  }
  return InvalidArgument("the change is missing or is not supported by this version");
}

StatusOr<gateway::ApiKeyRequest> ToApiKeyRequest(const v1::CreateApiKeyRequest& request) {
  const v1::ApiKeyPermissions& in = request.permissions();
  Permissions permissions;
  VECTRON_ASSIGN_OR_RETURN(permissions.global, ToAccess(in.global()));
  for (const auto& [collection, level] : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(permissions.collections[collection], ToAccess(level));
  }
  if (in.has_tenant_text()) {
    permissions.tenant = TenantBinding{in.tenant_field(), in.tenant_text()};
  } else if (in.has_tenant_integer()) {
    permissions.tenant = TenantBinding{in.tenant_field(), in.tenant_integer()};
  } else if (!in.tenant_field().empty()) {
    return InvalidArgument("the tenant field needs a tenant value");
  }
  return gateway::ApiKeyRequest{request.name(), std::move(permissions),
                                request.expires_in_seconds(), request.requests_per_minute_max()};
}

void FillApiKey(const ApiKey& key, v1::ApiKeyInfo* out) {
  out->set_name(key.name);
  out->set_created_at_ms(key.created_at_ms);
  out->set_expires_at_ms(key.expires_at_ms);
  out->set_requests_per_minute_max(key.requests_per_minute_max);
  v1::ApiKeyPermissions* permissions = out->mutable_permissions();
  permissions->set_global(static_cast<v1::AccessLevel>(key.permissions.global));
  for (const auto& [collection, access] : key.permissions.collections) {
    (*permissions->mutable_collections())[collection] = static_cast<v1::AccessLevel>(access);
  }
  if (!key.permissions.tenant.has_value()) return;
  const TenantBinding& tenant = *key.permissions.tenant;
  permissions->set_tenant_field(tenant.field);
  if (const auto* text = std::get_if<std::string>(&tenant.value)) {
    permissions->set_tenant_text(*text);
  } else {
    permissions->set_tenant_integer(std::get<int64_t>(tenant.value));
  }
}

}  // namespace vectron::api
