#include "cluster/peer/convert_placement.h"

#include <memory>
#include <utility>
#include <variant>

#include "cluster/peer/convert_worker.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron {

VECTRON_MAP_PROTO(std::string, google::protobuf::BytesValue) { VECTRON_FIELD(value, value); }
VECTRON_MAP_PROTO(uint64_t, google::protobuf::UInt64Value) { VECTRON_FIELD(value, value); }
VECTRON_MAP_PROTO(bool, google::protobuf::BoolValue) { VECTRON_FIELD(value, value); }

VECTRON_MAP_PROTO(cluster::ClusterMap, peer::ClusterMap) {
  VECTRON_FIELDS(version, cluster_id, cluster_version, nodes, placement, tombstones, dropped);
  if (message.has_standby() || value.standby != cluster::StandbyState())
    VECTRON_FIELD(standby, value.standby);
  VECTRON_KEYED_FIELD(collections, value.collections, config.name);
  VECTRON_KEYED_FIELD(api_keys, value.api_keys, secret_hash);
}

void ToProto(const cluster::ClusterMapPtr& map, peer::ClusterMap* out) { ToProto(*map, out); }
Status FromProto(const peer::ClusterMap& in, cluster::ClusterMapPtr* out) {
  const auto map = std::make_shared<cluster::ClusterMap>();
  *out = map;
  return FromProto(in, map.get());
}

VECTRON_MAP_PROTO(cluster::ForceDropCollection, internal::placement::DropCollection) {
  VECTRON_FIELDS(name);
}
VECTRON_MAP_PROTO(cluster::ForceChangeAliases, internal::placement::ChangeAliases) {
  VECTRON_FIELDS(changes);
}
VECTRON_MAP_PROTO(cluster::CreateApiKey, internal::placement::ApiKey) {
  io.Merge(value.key, message);
}
VECTRON_MAP_PROTO(cluster::RevokeApiKey, std::string) { io.Merge(value.name, message); }

VECTRON_MAP_PROTO(cluster::ClusterChange, peer::ClusterChange) {
  VECTRON_ONEOF_FIELD(request, value, v1::ChangeClusterRequest);
  VECTRON_ONEOF_FIELD(set_payload_index, value, cluster::SetPayloadIndex);
  VECTRON_ONEOF_FIELD(change_settings, value, cluster::ChangeSettings);
  VECTRON_ONEOF_FIELD(change_aliases, value, cluster::ChangeAliases);
  VECTRON_ONEOF_FIELD(force_drop_collection, value, cluster::ForceDropCollection);
  VECTRON_ONEOF_FIELD(force_change_aliases, value, cluster::ForceChangeAliases);
  VECTRON_ONEOF_FIELD(create_api_key, value, cluster::CreateApiKey);
  VECTRON_ONEOF_FIELD(revoke_api_key, value, cluster::RevokeApiKey);
  VECTRON_ONEOF_FIELD(publish_collection, value, cluster::PublishCollection);
  VECTRON_ONEOF_FIELD(clone_collection, value, cluster::CloneCollection);
  VECTRON_ONEOF_FIELD(change_standby, value, cluster::ChangeStandby);
  static_assert(std::variant_size_v<cluster::ClusterChange> == 11, "list the new change above");
  io.Require(message.change_case() != 0,
             "type of cluster change; this node may need a newer release");
}

VECTRON_MAP_PROTO(cluster::RegisterRequest, peer::RegisterRequest) {
  MapNodeFields(io, value, VECTRON_SUBMESSAGE(node));
  VECTRON_FIELDS(cluster_id, generation);
}
VECTRON_MAP_PROTO(cluster::RegisterResponse, peer::RegisterResponse) {
  VECTRON_FIELDS(node, cluster_id);
}

VECTRON_MAP_PROTO(cluster::ReplicaHash, peer::ReplicaHash) { VECTRON_FIELDS(index, value); }

VECTRON_MAP_PROTO(cluster::FeedReport, peer::FeedReport) {
  VECTRON_FIELDS(first_target, has_caught_up, is_broken, scanned_count, error);
}

VECTRON_MAP_PROTO(cluster::ReplicaReport, peer::ReplicaReport) {
  VECTRON_FIELDS(shard, replica, is_leader, term, conf_version, stats, failure, fence_version,
                 is_warm, is_filled, is_sealed, feed, hash_quantiles, unreadable_time_count, hashes,
                 has_failed_verification);
}

VECTRON_MAP_PROTO(cluster::HeartbeatRequest, peer::HeartbeatRequest) {
  VECTRON_FIELDS(node, map_version, replicas, destroyed, has_resource_alarm, versions, wall_time_ms,
                 time_record, saved_time_revision);
  VECTRON_FIELDS_OF(value.resources, memory_capacity_bytes, memory_used_bytes, disk_free_bytes,
                    memory_reclaimable_bytes);
}

VECTRON_MAP_PROTO(cluster::LeaderTransfer, peer::HeartbeatResponse::LeaderTransfer) {
  VECTRON_FIELDS(shard, term, to);
}
VECTRON_MAP_PROTO(cluster::DivergedReplica, peer::HeartbeatResponse::DivergedReplica) {
  VECTRON_FIELDS(shard, replica, index);
}

VECTRON_MAP_PROTO(cluster::HeartbeatResponse, peer::HeartbeatResponse) {
  VECTRON_FIELDS(map_version, transfers, time_record, diverged, searched_shards);
  if constexpr (Io::kIsReading) {
    if (message.latest_time_ms() != 0) value.time.emplace();
  }
  if (!value.time.has_value()) return;
  VECTRON_FIELD(earliest_time_ms, value.time->earliest_ms);
  VECTRON_FIELD(latest_time_ms, value.time->latest_ms);
}

}  // namespace vectron
