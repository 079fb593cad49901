#include "cluster/catalog_proto.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <optional>

#include "base/check.h"
#include "model/payload/index_message.h"
#include "model/vector_config_codec.h"

namespace vectron {

void ToProto(const VectorConfig& field, internal::VectorField* out) {
  EncodeVectorConfig(field, out);
}
Status FromProto(const internal::VectorField& in, VectorConfig* out) {
  std::optional<VectorConfig> field = DecodeVectorConfig(in);
  if (!field.has_value() || in.datatype() > static_cast<uint32_t>(Datatype::kUint8))
    return InvalidArgument("unknown vector metric, quantization, kind or datatype");
  *out = *std::move(field);
  return OkStatus();
}

void ToProto(const PayloadIndex& index, internal::PayloadIndex* out) {
  FillPayloadIndex(index, out);
}
Status FromProto(const internal::PayloadIndex& in, PayloadIndex* out) {
  const auto is_known = [](uint32_t number, auto last) {
    return number >= 1 && number <= static_cast<uint32_t>(last);
  };
  *out = ToPayloadIndex(in);
  const bool is_valid = is_known(in.type(), PayloadType::kUuid) &&
                        (!in.has_memory() || is_known(in.memory(), MemoryPlacement::kPinned)) &&
                        in.text().tokenizer() <= static_cast<uint32_t>(Tokenizer::kCode);
  return is_valid ? OkStatus() : InvalidArgument("unknown kind of payload index");
}

using PayloadSchemaEntry = std::pair<std::string, PayloadIndex>;
VECTRON_MAP_PROTO(PayloadSchemaEntry, internal::placement::PayloadField) {
  VECTRON_FIELD(field, value.first);
  VECTRON_FIELD(index, value.second);
}

VECTRON_MAP_PROTO(HashRange, internal::placement::HashRange) { VECTRON_FIELDS(first, last); }

// Maps the members that CollectionSettings and CollectionInfo have in common.
void MapSettings(auto& io, auto& value, auto& message) {
  VECTRON_FIELDS_OF(value.config, name, vectors, shard_count, replication_factor,
                    is_replication_provisional, is_multitenant);
  VECTRON_FIELD(read_replica_count, value.config.read_replicas.count);
  VECTRON_FIELD(read_replica_label, value.config.read_replicas.label);
  VECTRON_FIELDS_OF(value.attributes, metadata, strict_mode, declared, policies);
}

VECTRON_MAP_PROTO(cluster::CollectionSettings, internal::placement::CollectionSettings) {
  MapSettings(io, value, message);
  VECTRON_FIELDS(initial_ranges);
}

VECTRON_MAP_PROTO(cluster::ShardReplica, internal::placement::Replica) {
  using State = cluster::ReplicaState;
  VECTRON_FIELDS(replica, node, recovered_from);
  if (message.state() != 0 || value.state != State::kMember)  // 0 stands for kMember.
    VECTRON_ENUM_FIELD(state, value.state, State::kMember, State::kLeaving);
}

VECTRON_MAP_PROTO(cluster::ShardInfo, internal::placement::Shard) {
  VECTRON_FIELDS(id, replicas, read_replicas, start_index, seed_id);
  VECTRON_FIELDS_OF(value.range, first, last);
  VECTRON_FIELDS_OF(value.epoch, version, conf_version);
  VECTRON_FIELD(fence_by_name, value.fence.min_version_by_name);
  VECTRON_FIELD(fence_by_alias, value.fence.min_version_by_alias);
}

VECTRON_MAP_PROTO(cluster::Resharding, internal::placement::Resharding) {
  VECTRON_FIELDS(sources, targets, is_switching);
  io.Require(!value.sources.empty() && !value.targets.empty(), "resharding");
}

VECTRON_MAP_PROTO(cluster::CollectionInfo, internal::placement::Collection) {
  VECTRON_FIELDS(id, shards, created_at_ms, payload_schema, aliases, resharding,
                 requested_shard_count);
  MapSettings(io, value, VECTRON_SUBMESSAGE(settings));
  VECTRON_ENUM_FIELD(changing, value.pending_change_scope, FenceScope::kNone,
                     FenceScope::kAliasesAndSettings);
  io.Require(!value.shards.empty(), "list of shards");
  if constexpr (Io::kIsReading) {
    for (cluster::ShardInfo& shard : value.shards) shard.collection = value.id;
    if (!value.resharding.has_value()) return;
    for (cluster::ShardInfo& target : value.resharding->targets) target.collection = value.id;
    const std::vector<ShardId>& sources = value.resharding->sources;
    const auto has_id = [](const cluster::ShardInfo& shard, ShardId id) { return shard.id == id; };
    const auto first = std::search(value.shards.begin(), value.shards.end(), sources.begin(),
                                   sources.end(), has_id);
    io.Require(first != value.shards.end(), "resharding");
  }
}

VECTRON_MAP_PROTO(cluster::DroppedCollection::Record, internal::placement::DropRecord) {
  VECTRON_FIELDS(dropped_at_ms, point_count, size_bytes);
}
VECTRON_MAP_PROTO(cluster::DroppedCollection, internal::placement::DroppedCollection) {
  VECTRON_FIELDS(collection, record);
}

VECTRON_MAP_PROTO(cluster::PlacementGroup, internal::placement::PlacementGroup) {
  VECTRON_FIELDS(conf_version, replicas);
}
VECTRON_MAP_PROTO(cluster::Tombstone, internal::placement::Tombstone) {
  VECTRON_FIELDS(group, replica, node, kept_for);
}
VECTRON_MAP_PROTO(cluster::StoreGeneration, internal::placement::StoreGeneration) {
  VECTRON_FIELDS(number, nonce, previous_nonce);
}
VECTRON_MAP_PROTO(VersionRange, internal::placement::VersionRange) { VECTRON_FIELDS(min, max); }

VECTRON_MAP_PROTO(cluster::Labels::value_type, internal::placement::Label) {
  VECTRON_FIELD(key, value.first);
  VECTRON_FIELD(value, value.second);
}

void ToProto(const cluster::Roles& roles, uint32_t* out) {
  *out = (roles.placement ? 0 : 1) | (roles.worker ? 0 : 2) | (roles.gateway ? 0 : 4);
}
Status FromProto(const uint32_t& disabled, cluster::Roles* out) {
  *out = {(disabled & 1) == 0, (disabled & 2) == 0, (disabled & 4) == 0};
  return OkStatus();
}

VECTRON_MAP_PROTO(cluster::NodeInfo, internal::placement::RegisterNode) {
  MapNodeFields(io, value, message);
}
VECTRON_MAP_PROTO(cluster::NodeInfo, internal::placement::Node) {
  MapNodeFields(io, value, message);
  VECTRON_ENUM_FIELD(state, value.state, cluster::NodeState::kUp, cluster::NodeState::kRemoved);
}

VECTRON_MAP_PROTO(cluster::SetPayloadIndex, internal::placement::SetPayloadIndex) {
  VECTRON_FIELDS(collection, field, index);
}
VECTRON_MAP_PROTO(cluster::ChangeSettings, internal::placement::ChangeSettings) {
  VECTRON_FIELDS(from, to);
}
VECTRON_MAP_PROTO(cluster::AliasChange, internal::placement::AliasChange) {
  VECTRON_FIELDS(alias, collection, rename_from);
}
VECTRON_MAP_PROTO(cluster::ChangeAliases, internal::placement::ChangeAliases) {
  VECTRON_FIELDS(changes);
}

using CollectionGrant = std::pair<std::string, Access>;
VECTRON_MAP_PROTO(CollectionGrant, internal::placement::ApiKey::Grant) {
  VECTRON_FIELD(collection, value.first);
  VECTRON_ENUM_FIELD(access, value.second, Access::kNone, Access::kManage);
}

VECTRON_MAP_PROTO(ApiKey, internal::placement::ApiKey) {
  VECTRON_FIELDS(name, secret_hash, created_at_ms, expires_at_ms, requests_per_minute_max);
  VECTRON_FIELDS_OF(value.permissions, collections, tenant);
  VECTRON_ENUM_FIELD(global_access, value.permissions.global, Access::kNone, Access::kManage);
}

VECTRON_MAP_PROTO(cluster::PublishCollection, internal::placement::PublishCollection) {
  VECTRON_FIELDS(staging_name, id, name, aliases, replace);
  VECTRON_FIELDS_OF(value.attributes, metadata, strict_mode, declared, policies);
}

VECTRON_MAP_PROTO(cluster::CloneCollection::Shard, internal::placement::CloneCollection::Shard) {
  VECTRON_FIELDS(source, start_index, nodes);
}
VECTRON_MAP_PROTO(cluster::CloneCollection, internal::placement::CloneCollection) {
  VECTRON_FIELDS(source, staging_name, seed_id, shards);
}

void ToProto(const cluster::StandbyState& state, internal::placement::Standby* out) {
  *out = state.message;
}
Status FromProto(const internal::placement::Standby& in, cluster::StandbyState* out) {
  out->message = in;
  return internal::placement::Standby::Stage_IsValid(in.stage())
             ? OkStatus()
             : InvalidArgument("unknown stage of a standby");
}
VECTRON_MAP_PROTO(cluster::ChangeStandby, internal::placement::ChangeStandby) {
  VECTRON_FIELDS(standby, drop, collections);
}

}  // namespace vectron

namespace vectron::cluster::catalog_proto {

std::string Serialize(const google::protobuf::MessageLite& message) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    VECTRON_CHECK(message.SerializeToCodedStream(&coded));
  }
  return bytes;
}

}  // namespace vectron::cluster::catalog_proto
