#include "cluster/peer/convert_placement.h"

#include <memory>
#include <utility>
#include <variant>

#include "cluster/catalog_proto.h"
#include "cluster/peer/convert_worker.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cluster {
namespace {

void WriteReport(const ReplicaReport& report, peer::ReplicaReport* out) {
  out->set_shard(report.shard.value());
  out->set_replica(report.replica.value());
  out->set_is_leader(report.is_leader);
  out->set_term(report.term.value());
  out->set_conf_version(report.conf_version);
  cluster::ToProto(report.stats, out->mutable_stats());
  out->set_failure(report.failure);
  out->set_fence_version(report.fence_version);
  out->mutable_hash_quantiles()->Add(report.hash_quantiles.begin(), report.hash_quantiles.end());
  out->set_unreadable_time_count(report.unreadable_time_count);
  for (const ReplicaHash& hash : report.hashes) {
    peer::ReplicaHash* message = out->add_hashes();
    message->set_index(hash.index.value());
    message->set_value(hash.value);
  }
  out->set_has_failed_verification(report.has_failed_verification);
  out->set_is_warm(report.is_warm);
  out->set_is_filled(report.is_filled);
  out->set_is_sealed(report.is_sealed);
  peer::FeedReport* feed = out->mutable_feed();
  feed->set_first_target(report.feed.first_target.value());
  feed->set_has_caught_up(report.feed.has_caught_up);
  feed->set_is_broken(report.feed.is_broken);
  feed->set_scanned_count(report.feed.scanned_count);
  feed->set_error(report.feed.error);
}

Status ReadReport(const peer::ReplicaReport& in, ReplicaReport* out) {
  out->shard = ShardId(in.shard());
  out->replica = ReplicaId(in.replica());
  out->is_leader = in.is_leader();
  out->term = Term(in.term());
  out->conf_version = in.conf_version();
  out->failure = in.failure();
  out->fence_version = in.fence_version();
  out->hash_quantiles.assign(in.hash_quantiles().begin(), in.hash_quantiles().end());
  out->unreadable_time_count = in.unreadable_time_count();
  for (const peer::ReplicaHash& hash : in.hashes())
    out->hashes.push_back({LogIndex(hash.index()), hash.value()});
  out->has_failed_verification = in.has_failed_verification();
  out->is_warm = in.is_warm();
  out->is_filled = in.is_filled();
  out->is_sealed = in.is_sealed();
  const peer::FeedReport& feed = in.feed();
  out->feed = {ShardId(feed.first_target()), feed.has_caught_up(), feed.is_broken(),
               feed.scanned_count(), feed.error()};
  return cluster::FromProto(in.stats(), &out->stats);
}

// A visitor for ClusterChange.
struct ClusterChangeWriter {
  void operator()(const v1::ChangeClusterRequest& change) const {
    *out->mutable_request() = change;
  }
  void operator()(const SetPayloadIndex& change) const {
    catalog_proto::ToProto(change, out->mutable_set_payload_index());
  }
  void operator()(const ChangeSettings& change) const {
    catalog_proto::ToProto(change, out->mutable_change_settings());
  }
  void operator()(const ChangeAliases& change) const {
    catalog_proto::ToProto(change, out->mutable_change_aliases());
  }
  void operator()(const ForceDropCollection& change) const {
    out->mutable_force_drop_collection()->set_name(change.name);
  }
  void operator()(const ForceChangeAliases& change) const {
    catalog_proto::ToProto(ChangeAliases{change.changes}, out->mutable_force_change_aliases());
  }
  void operator()(const CreateApiKey& change) const {
    catalog_proto::ToProto(change.key, out->mutable_create_api_key());
  }
  void operator()(const RevokeApiKey& change) const { out->set_revoke_api_key(change.name); }
  void operator()(const PublishCollection& change) const {
    catalog_proto::ToProto(change, out->mutable_publish_collection());
  }

  peer::ClusterChange* out;
};

StatusOr<ClusterChange> ReadClusterChange(const peer::ClusterChange& in) {
  using Message = peer::ClusterChange;
  switch (in.change_case()) {
    case Message::kRequest:
      return in.request();
    case Message::kSetPayloadIndex:
      return catalog_proto::FromProto(in.set_payload_index());
    case Message::kChangeSettings:
      return catalog_proto::FromProto(in.change_settings());
    case Message::kChangeAliases:
      return catalog_proto::FromProto(in.change_aliases());
    case Message::kForceDropCollection:
      return ForceDropCollection{in.force_drop_collection().name()};
    case Message::kForceChangeAliases:
      return ForceChangeAliases{catalog_proto::FromProto(in.force_change_aliases()).changes};
    case Message::kCreateApiKey: {
      VECTRON_ASSIGN_OR_RETURN(ApiKey key, catalog_proto::FromProto(in.create_api_key()));
      return CreateApiKey{std::move(key)};
    }
    case Message::kRevokeApiKey:
      return RevokeApiKey{in.revoke_api_key()};
    case Message::kPublishCollection:
      return catalog_proto::FromProto(in.publish_collection());
    case Message::CHANGE_NOT_SET:
      break;
  }
  return InvalidArgument("unknown type of cluster change; this node may need a newer release");
}

}  // namespace

void ToProto(const std::string& value, google::protobuf::BytesValue* out) { out->set_value(value); }

Status FromProto(const google::protobuf::BytesValue& in, std::string* out) {
  *out = in.value();
  return OkStatus();
}

void ToProto(const uint64_t& value, google::protobuf::UInt64Value* out) { out->set_value(value); }

Status FromProto(const google::protobuf::UInt64Value& in, uint64_t* out) {
  *out = in.value();
  return OkStatus();
}

void ToProto(const bool& value, google::protobuf::BoolValue* out) { out->set_value(value); }

Status FromProto(const google::protobuf::BoolValue& in, bool* out) {
  *out = in.value();
  return OkStatus();
}

void ToProto(const CollectionSettings& settings, internal::placement::CollectionSettings* out) {
  catalog_proto::ToProto(settings, out);
}

Status FromProto(const internal::placement::CollectionSettings& in, CollectionSettings* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, catalog_proto::FromProto(in));
  return OkStatus();
}

void ToProto(const CollectionInfo& info, internal::placement::Collection* out) {
  catalog_proto::ToProto(info, out);
}

Status FromProto(const internal::placement::Collection& in, CollectionInfo* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, catalog_proto::FromProto(in));
  return OkStatus();
}

void ToProto(const ClusterMapPtr& map, peer::ClusterMap* out) {
  out->set_version(map->version);
  out->set_cluster_id(map->cluster_id);
  out->set_cluster_version(map->cluster_version);
  for (const auto& [name, info] : map->collections) {
    catalog_proto::ToProto(info, out->add_collections());
  }
  for (const NodeInfo& node : map->nodes) catalog_proto::ToProto(node, out->add_nodes());
  catalog_proto::ToProto(map->placement, out->mutable_placement());
  for (const Tombstone& tombstone : map->tombstones) {
    catalog_proto::ToProto(tombstone, out->add_tombstones());
  }
  for (const auto& [hash, key] : map->api_keys) catalog_proto::ToProto(key, out->add_api_keys());
}

Status FromProto(const peer::ClusterMap& in, ClusterMapPtr* out) {
  auto map = std::make_shared<ClusterMap>();
  map->version = in.version();
  map->cluster_id = in.cluster_id();
  map->cluster_version = in.cluster_version();
  for (const auto& collection : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(CollectionInfo info, catalog_proto::FromProto(collection));
    if (!map->collections.emplace(collection.settings().name(), std::move(info)).second) {
      return InvalidArgument("two collections have the same name");
    }
  }
  for (const auto& node : in.nodes()) {
    VECTRON_ASSIGN_OR_RETURN(map->nodes.emplace_back(), catalog_proto::FromProto(node));
  }
  VECTRON_ASSIGN_OR_RETURN(map->placement, catalog_proto::FromProto(in.placement()));
  for (const auto& tombstone : in.tombstones()) {
    map->tombstones.push_back(catalog_proto::FromProto(tombstone));
  }
  for (const auto& key : in.api_keys()) {
    VECTRON_ASSIGN_OR_RETURN(map->api_keys[key.secret_hash()], catalog_proto::FromProto(key));
  }
  *out = std::move(map);
  return OkStatus();
}

void ToProto(const ClusterChange& change, peer::ClusterChange* out) {
  std::visit(ClusterChangeWriter{out}, change);
}

Status FromProto(const peer::ClusterChange& in, ClusterChange* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, ReadClusterChange(in));
  return OkStatus();
}

void ToProto(const RegisterRequest& request, peer::RegisterRequest* out) {
  catalog_proto::WriteNodeFields(request.Node(), out->mutable_node());
  out->set_cluster_id(request.cluster_id);
  catalog_proto::ToProto(request.generation, out->mutable_generation());
}

Status FromProto(const peer::RegisterRequest& in, RegisterRequest* out) {
  NodeInfo node = catalog_proto::ReadNodeFields(in.node());
  *out = {.store = node.store,
          .node = node.node,
          .cluster_id = in.cluster_id(),
          .addresses = std::move(node.addresses),
          .roles = node.roles,
          .labels = std::move(node.labels),
          .generation = catalog_proto::FromProto(in.generation()),
          .versions = node.versions};
  return OkStatus();
}

void ToProto(const RegisterResponse& response, peer::RegisterResponse* out) {
  out->set_node(response.node.value());
  out->set_cluster_id(response.cluster_id);
}

Status FromProto(const peer::RegisterResponse& in, RegisterResponse* out) {
  *out = {NodeId(in.node()), in.cluster_id()};
  return OkStatus();
}

void ToProto(const HeartbeatRequest& request, peer::HeartbeatRequest* out) {
  out->set_node(request.node.value());
  out->set_map_version(request.map_version);
  for (const ReplicaReport& report : request.replicas) WriteReport(report, out->add_replicas());
  for (const Tombstone& tombstone : request.destroyed) {
    catalog_proto::ToProto(tombstone, out->add_destroyed());
  }
  out->set_has_resource_alarm(request.has_resource_alarm);
  out->set_wall_time_ms(request.wall_time_ms);
  if (request.time_record.has_value()) *out->mutable_time_record() = *request.time_record;
  out->set_saved_time_revision(request.saved_time_revision);
  out->set_memory_capacity_bytes(request.resources.memory_capacity_bytes);
  out->set_memory_used_bytes(request.resources.memory_used_bytes);
  out->set_memory_reclaimable_bytes(request.resources.memory_reclaimable_bytes);
  out->set_disk_free_bytes(request.resources.disk_free_bytes);
  catalog_proto::ToProto(request.versions, out->mutable_versions());
}

Status FromProto(const peer::HeartbeatRequest& in, HeartbeatRequest* out) {
  out->node = NodeId(in.node());
  out->map_version = in.map_version();
  for (const peer::ReplicaReport& report : in.replicas()) {
    VECTRON_RETURN_IF_ERROR(ReadReport(report, &out->replicas.emplace_back()));
  }
  for (const auto& tombstone : in.destroyed()) {
    out->destroyed.push_back(catalog_proto::FromProto(tombstone));
  }
  out->has_resource_alarm = in.has_resource_alarm();
  out->wall_time_ms = in.wall_time_ms();
  if (in.has_time_record()) out->time_record = in.time_record();
  out->saved_time_revision = in.saved_time_revision();
  out->resources = {in.memory_capacity_bytes(), in.memory_used_bytes(), in.disk_free_bytes(),
                    in.memory_reclaimable_bytes()};
  out->versions = catalog_proto::FromProto(in.versions());
  return OkStatus();
}

void ToProto(const HeartbeatResponse& response, peer::HeartbeatResponse* out) {
  out->set_map_version(response.map_version);
  if (response.time.has_value()) {
    out->set_earliest_time_ms(response.time->earliest_ms);
    out->set_latest_time_ms(response.time->latest_ms);
  }
  if (response.time_record.has_value()) *out->mutable_time_record() = *response.time_record;
  for (const LeaderTransfer& transfer : response.transfers) {
    peer::HeartbeatResponse::LeaderTransfer* message = out->add_transfers();
    message->set_shard(transfer.shard.value());
    message->set_term(transfer.term.value());
    message->set_to(transfer.to.value());
  }
  for (const DivergedReplica& diverged : response.diverged) {
    peer::HeartbeatResponse::DivergedReplica* message = out->add_diverged();
    message->set_shard(diverged.shard.value());
    message->set_replica(diverged.replica.value());
    message->set_index(diverged.index.value());
  }
  for (const ShardId shard : response.searched_shards) out->add_searched_shards(shard.value());
}

Status FromProto(const peer::HeartbeatResponse& in, HeartbeatResponse* out) {
  out->map_version = in.map_version();
  if (in.latest_time_ms() != 0) out->time = {in.earliest_time_ms(), in.latest_time_ms()};
  if (in.has_time_record()) out->time_record = in.time_record();
  for (const peer::HeartbeatResponse::LeaderTransfer& transfer : in.transfers()) {
    out->transfers.push_back(
        {ShardId(transfer.shard()), Term(transfer.term()), ReplicaId(transfer.to())});
  }
  for (const peer::HeartbeatResponse::DivergedReplica& diverged : in.diverged()) {
    out->diverged.push_back(
        {ShardId(diverged.shard()), ReplicaId(diverged.replica()), LogIndex(diverged.index())});
  }
  for (const uint64_t shard : in.searched_shards()) out->searched_shards.emplace_back(shard);
  return OkStatus();
}

}  // namespace vectron::cluster
