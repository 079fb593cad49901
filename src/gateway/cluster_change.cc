#include "gateway/cluster_change.h"

#include <fmt/format.h>

#include <string_view>
#include <variant>

#include "model/collection.h"
#include "model/payload/index.h"
#include "model/payload/path.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::gateway {
namespace {

Status CheckNode(uint64_t node, std::string_view role = "node") {
  if (node != 0) return OkStatus();
  return InvalidArgument(fmt::format("the {} is missing: node ids start at 1", role));
}

Status CheckShard(uint64_t shard) {
  if (ShardId(shard) >= kFirstShardId) return OkStatus();
  return InvalidArgument(
      fmt::format("there is no shard {}: shard ids start at {}", shard, kFirstShardId.value()));
}

Status CheckReplicationFactor(const v1::SetReplicationFactor& change) {
  VECTRON_RETURN_IF_ERROR(ValidateCollectionName(change.collection()));
  const uint32_t factor = change.replication_factor();
  if (factor >= 1 && factor <= kReplicationFactorMax) return OkStatus();
  return InvalidArgument(fmt::format("the replication factor is {}, it must be 1 to {}", factor,
                                     kReplicationFactorMax));
}

Status CheckMove(const v1::MoveReplica& move) {
  VECTRON_RETURN_IF_ERROR(CheckShard(move.shard_id()));
  VECTRON_RETURN_IF_ERROR(CheckNode(move.from_node_id(), "source node"));
  VECTRON_RETURN_IF_ERROR(CheckNode(move.to_node_id(), "target node"));
  if (move.from_node_id() != move.to_node_id()) return OkStatus();
  return InvalidArgument(
      fmt::format("node {} is both the source and the target of the move", move.to_node_id()));
}

Status Normalize(v1::ChangeClusterRequest* request) {
  using Request = v1::ChangeClusterRequest;
  // A newer placement driver must not act on a field that this gateway could not check.
  request->DiscardUnknownFields();
  switch (request->change_case()) {
    case Request::kSetReplicationFactor:
      return CheckReplicationFactor(request->set_replication_factor());
    case Request::kReshard:
      if (request->reshard().shard_count() <= kShardCountMax)
        return ValidateCollectionName(request->reshard().collection());
      return InvalidArgument(fmt::format("the number of shards is {}, the limit is {}",
                                         request->reshard().shard_count(), kShardCountMax));
    case Request::kSetReadReplicas:
      return ValidateCollectionName(request->set_read_replicas().collection());
    case Request::kMoveReplica:
      return CheckMove(request->move_replica());
    case Request::kTransferLeadership:
      VECTRON_RETURN_IF_ERROR(CheckShard(request->transfer_leadership().shard_id()));
      return CheckNode(request->transfer_leadership().to_node_id(), "target node");
    case Request::kDrainNode:
      return CheckNode(request->drain_node().node_id());
    case Request::kUndrainNode:
      return CheckNode(request->undrain_node().node_id());
    case Request::kRemoveNode:
      return CheckNode(request->remove_node().node_id());
    case Request::kAddPlacementMember:
      return CheckNode(request->add_placement_member().node_id());
    case Request::kRemovePlacementMember:
      return CheckNode(request->remove_placement_member().node_id());
    case Request::kRecoverShard:
      return CheckShard(request->recover_shard().shard_id());
    case Request::kRenameCollection:
      VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(request->rename_collection().collection()));
      return Annotate(ValidateNewCollectionName(request->rename_collection().new_name()),
                      "the new name");
    case Request::kUndeleteCollection:
      VECTRON_RETURN_IF_ERROR(ValidateCollectionName(request->undelete_collection().collection()));
      if (request->undelete_collection().new_name().empty()) return OkStatus();
      return Annotate(ValidateNewCollectionName(request->undelete_collection().new_name()),
                      "the new name");
    case Request::kPurgeCollection:
      return ValidateCollectionName(request->purge_collection().collection());
    case Request::kResumeExpiry:
      return OkStatus();
    case Request::CHANGE_NOT_SET:
      break;
  }
  return InvalidArgument("the change is missing or is not supported by this version");
}

Status Normalize(cluster::ForceDropCollection* change) {
  return ValidateCollectionName(change->name);
}

// PublishCollection is the last step of restoring a backup: it gives the restored collection its
// final name. Clients may not request it directly.
Status Normalize(cluster::PublishCollection*) {
  return InvalidArgument("only a restore can publish a collection");
}

Status Normalize(cluster::CloneCollection*) {
  return InvalidArgument("only a job can create the shards of a clone");
}

Status Normalize(cluster::ChangeStandby*) {
  return InvalidArgument("only `vectron standby` can change the cluster's role");
}

Status Normalize(cluster::SetPayloadIndex* change) {
  VECTRON_ASSIGN_OR_RETURN(const PayloadPath path, PayloadPath::Parse(change->field));
  change->field = path.ToString();
  return change->index.has_value() ? NormalizePayloadIndex(&*change->index) : OkStatus();
}

Status Normalize(cluster::ChangeSettings* change) {
  // A field that is added later under the name of a removed one must not get its settings.
  auto& fields = *change->to.attributes.declared.mutable_fields();
  model::Policies& policies = change->to.attributes.policies;
  for (const VectorConfig& vector : change->from.config.vectors) {
    if (FindVectorField(change->to.config.vectors, vector.name) != nullptr) continue;
    fields.erase(vector.name);
    policies.mutable_model_changes()->erase(vector.name);
    if (policies.has_backfill()) policies.mutable_backfill()->mutable_fields()->erase(vector.name);
  }
  return ValidateCollectionConfig(change->to.config);
}

Status CheckAliasChanges(const std::vector<cluster::AliasChange>& changes) {
  if (changes.size() > cluster::kAliasesMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the request has {} alias changes, the limit is {}",
                                 changes.size(), cluster::kAliasesMax));
  }
  for (const cluster::AliasChange& alias_change : changes) {
    VECTRON_RETURN_IF_ERROR(Annotate(ValidateCollectionName(alias_change.alias), "alias"));
  }
  return OkStatus();
}

Status Normalize(cluster::ChangeAliases* change) { return CheckAliasChanges(change->changes); }

Status Normalize(cluster::ForceChangeAliases* change) { return CheckAliasChanges(change->changes); }

Status Normalize(cluster::CreateApiKey* change) { return ValidateApiKey(change->key); }

Status Normalize(cluster::RevokeApiKey* change) {
  if (!change->name.empty() && change->name.size() <= kApiKeyNameBytesMax) return OkStatus();
  return InvalidArgument(
      fmt::format("the name of an API key must have 1 to {} bytes", kApiKeyNameBytesMax));
}

}  // namespace

Status NormalizeClusterChange(cluster::ClusterChange* change) {
  return std::visit([](auto& body) { return Normalize(&body); }, *change);
}

void ForceDropCollection(Gateway* gateway, std::string name, Deadline deadline,
                         Callback<bool> done) {
  gateway->ChangeCluster(cluster::ForceDropCollection{std::move(name)}, deadline,
                         [done = std::move(done)](const StatusOr<uint64_t>& version) mutable {
                           if (version.ok()) return done(true);
                           if (ReasonOf(version.status()) == Reason::kCollectionNotFound)
                             return done(false);
                           done(version.status());
                         });
}

void IssueApiKey(Gateway* gateway, ApiKeyRequest request, int64_t now_ms, Deadline deadline,
                 Callback<IssuedApiKey> done) {
  IssuedApiKey issued{.secret = GenerateApiKeySecret()};
  const int64_t lifetime_ms = int64_t{request.expires_in_seconds} * 1000;
  issued.key = {.name = std::move(request.name),
                .secret_hash = HashApiKeySecret(issued.secret),
                .created_at_ms = now_ms,
                .expires_at_ms = lifetime_ms == 0 ? 0 : now_ms + lifetime_ms,
                .permissions = std::move(request.permissions),
                .requests_per_minute_max = request.requests_per_minute_max};
  cluster::CreateApiKey change{issued.key};
  gateway->ChangeCluster(std::move(change), deadline,
                         [issued = std::move(issued),
                          done = std::move(done)](const StatusOr<uint64_t>& version) mutable {
                           if (!version.ok()) return done(version.status());
                           done(std::move(issued));
                         });
}

}  // namespace vectron::gateway
