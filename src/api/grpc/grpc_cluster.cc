#include "api/grpc/grpc_cluster.h"

#include <fmt/format.h>

#include <algorithm>

namespace vectron::api {
namespace {

StatusOr<Access> ToAccess(v1::AccessLevel level) {
  if (v1::AccessLevel_IsValid(level)) return static_cast<Access>(level);
  return InvalidArgument(fmt::format("{} is not an access level", static_cast<int>(level)));
}

}  // namespace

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

StatusOr<gateway::ApiKeyRequest> ToApiKeyRequest(const v1::CreateApiKeyRequest& request) {
  const v1::ApiKeyPermissions& in = request.permissions();
  Permissions permissions;
  VECTRON_ASSIGN_OR_RETURN(permissions.global, ToAccess(in.global()));
  for (const auto& [collection, level] : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(permissions.collections[collection], ToAccess(level));
  }
  if (in.has_tenant()) permissions.tenant = in.tenant();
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
  if (key.permissions.tenant.has_value()) permissions->set_tenant(*key.permissions.tenant);
}

}  // namespace vectron::api
