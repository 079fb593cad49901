#include "cluster/catalog_proto.h"

#include <fmt/format.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"
#include "model/payload/index_message.h"
#include "model/vector_config_codec.h"

namespace vectron::cluster::catalog_proto {
namespace {

template <typename Enum>
bool IsEnumValue(uint32_t value, Enum last) {
  return value >= 1 && value <= static_cast<uint32_t>(last);
}

StatusOr<PayloadIndex> PayloadIndexFromProto(const ::vectron::internal::PayloadIndex& in) {
  const uint32_t tokenizer = in.text().tokenizer();
  if (!IsEnumValue(in.type(), PayloadType::kUuid) ||
      (in.has_memory() && !IsEnumValue(in.memory(), MemoryPlacement::kPinned)) ||
      (tokenizer != 0 && !IsEnumValue(tokenizer, Tokenizer::kCode))) {
    return Malformed("payload index");
  }
  return ToPayloadIndex(in);
}

StatusOr<std::vector<ShardReplica>> ReplicasFromProto(
    const google::protobuf::RepeatedPtrField<pb::Replica>& in) {
  std::vector<ShardReplica> replicas;
  for (const pb::Replica& replica : in) {
    VECTRON_ASSIGN_OR_RETURN(replicas.emplace_back(), FromProto(replica));
  }
  return replicas;
}

void ShardToProto(const ShardInfo& shard, pb::Shard* out) {
  out->set_id(shard.id.value());
  out->set_first(shard.range.first);
  out->set_last(shard.range.last);
  out->set_version(shard.epoch.version);
  out->set_conf_version(shard.epoch.conf_version);
  for (const ShardReplica& replica : shard.replicas) ToProto(replica, out->add_replicas());
  for (const ShardReplica& replica : shard.read_replicas)
    ToProto(replica, out->add_read_replicas());
  out->set_fence_by_name(shard.fence.min_version_by_name);
  out->set_fence_by_alias(shard.fence.min_version_by_alias);
  out->set_start_index(shard.start_index.value());
}

StatusOr<std::vector<ShardInfo>> ShardsFromProto(
    const google::protobuf::RepeatedPtrField<pb::Shard>& messages, CollectionId collection) {
  if (messages.empty()) return Malformed("list of shards");
  std::vector<ShardInfo> shards;
  for (const pb::Shard& in : messages) {
    ShardInfo& shard = shards.emplace_back();
    shard.id = ShardId(in.id());
    shard.collection = collection;
    shard.range = {in.first(), in.last()};
    shard.epoch = {in.version(), in.conf_version()};
    shard.fence = {in.fence_by_name(), in.fence_by_alias()};
    shard.start_index = LogIndex(in.start_index());
    VECTRON_ASSIGN_OR_RETURN(shard.replicas, ReplicasFromProto(in.replicas()));
    VECTRON_ASSIGN_OR_RETURN(shard.read_replicas, ReplicasFromProto(in.read_replicas()));
  }
  return shards;
}

StatusOr<Resharding> ReshardingFromProto(const pb::Resharding& in, const CollectionInfo& info) {
  Resharding resharding{.is_switching = in.is_switching()};
  VECTRON_ASSIGN_OR_RETURN(resharding.targets, ShardsFromProto(in.targets(), info.id));
  for (const uint64_t source : in.sources()) resharding.sources.emplace_back(source);
  const auto first = std::search(
      info.shards.begin(), info.shards.end(), in.sources().begin(), in.sources().end(),
      [](const ShardInfo& shard, uint64_t source) { return shard.id.value() == source; });
  if (in.sources().empty() || first == info.shards.end()) return Malformed("resharding");
  return resharding;
}

StatusOr<Access> AccessOf(uint32_t value) {
  if (value > static_cast<uint32_t>(Access::kManage)) return Malformed("access level");
  return static_cast<Access>(value);
}

}  // namespace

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

Status Malformed(std::string_view field_name) {
  return Corruption(fmt::format("the catalog's {} is malformed", field_name));
}

StatusOr<FenceScope> FenceScopeOf(uint32_t value) {
  if (value > static_cast<uint32_t>(FenceScope::kAliasesAndSettings))
    return Malformed("fence scope");
  return static_cast<FenceScope>(value);
}

StatusOr<NodeState> NodeStateOf(uint32_t value) {
  if (!IsEnumValue(value, NodeState::kRemoved)) return Malformed("node state");
  return static_cast<NodeState>(value);
}

void ToProto(const std::vector<HashRange>& ranges,
             google::protobuf::RepeatedPtrField<pb::HashRange>* out) {
  for (const HashRange& range : ranges) {
    pb::HashRange* message = out->Add();
    message->set_first(range.first);
    message->set_last(range.last);
  }
}

std::vector<HashRange> FromProto(const google::protobuf::RepeatedPtrField<pb::HashRange>& in) {
  std::vector<HashRange> ranges;
  for (const pb::HashRange& range : in) ranges.push_back({range.first(), range.last()});
  return ranges;
}

void ToProto(const CollectionSettings& settings, pb::CollectionSettings* out) {
  const CollectionConfig& config = settings.config;
  out->set_name(config.name);
  for (const VectorConfig& vector : config.vectors) EncodeVectorConfig(vector, out->add_vectors());
  out->set_shard_count(config.shard_count);
  out->set_replication_factor(config.replication_factor);
  out->set_is_replication_provisional(config.is_replication_provisional);
  out->set_read_replica_count(config.read_replicas.count);
  out->set_read_replica_label(config.read_replicas.label);
  ToProto(settings.initial_ranges, out->mutable_initial_ranges());
  out->set_metadata(settings.attributes.metadata);
  *out->mutable_strict_mode() = settings.attributes.strict_mode;
  *out->mutable_declared() = settings.attributes.declared;
  *out->mutable_policies() = settings.attributes.policies;
  out->set_is_multitenant(config.is_multitenant);
}

StatusOr<CollectionSettings> FromProto(const pb::CollectionSettings& in) {
  CollectionConfig config;
  config.name = in.name();
  for (const ::vectron::internal::VectorField& message : in.vectors()) {
    std::optional<VectorConfig> vector = DecodeVectorConfig(message);
    if (!vector.has_value()) return Malformed("vector metric, quantization or kind");
    if (message.datatype() > static_cast<uint32_t>(Datatype::kUint8)) return Malformed("datatype");
    config.vectors.push_back(*std::move(vector));
  }
  config.shard_count = in.shard_count();
  config.replication_factor = in.replication_factor();
  config.is_replication_provisional = in.is_replication_provisional();
  config.read_replicas = {in.read_replica_count(), in.read_replica_label()};
  config.is_multitenant = in.is_multitenant();
  return CollectionSettings{std::move(config),
                            {in.metadata(), in.strict_mode(), in.declared(), in.policies()},
                            FromProto(in.initial_ranges())};
}

void ToProto(const ShardReplica& replica, pb::Replica* out) {
  out->set_replica(replica.replica.value());
  out->set_node(replica.node.value());
  if (replica.state != ReplicaState::kMember) out->set_state(static_cast<uint32_t>(replica.state));
  out->set_recovered_from(replica.recovered_from.value());
}

StatusOr<ShardReplica> FromProto(const pb::Replica& in) {
  if (in.state() > static_cast<uint32_t>(ReplicaState::kLeaving)) return Malformed("replica state");
  const auto state =
      in.state() == 0 ? ReplicaState::kMember : static_cast<ReplicaState>(in.state());
  return ShardReplica{ReplicaId(in.replica()), NodeId(in.node()), state,
                      ReplicaId(in.recovered_from())};
}

void ToProto(const CollectionInfo& info, pb::Collection* out) {
  out->set_id(info.id.value());
  ToProto(CollectionSettings{info.config, info.attributes}, out->mutable_settings());
  for (const ShardInfo& shard : info.shards) ShardToProto(shard, out->add_shards());
  out->set_created_at_ms(info.created_at_ms);
  for (const auto& [field, index] : info.payload_schema) {
    pb::PayloadField* entry = out->add_payload_schema();
    entry->set_field(field);
    FillPayloadIndex(index, entry->mutable_index());
  }
  for (const std::string& alias : info.aliases) out->add_aliases(alias);
  out->set_changing(static_cast<uint32_t>(info.pending_change_scope));
  out->set_requested_shard_count(info.requested_shard_count);
  if (!info.resharding.has_value()) return;
  pb::Resharding* resharding = out->mutable_resharding();
  for (const ShardId source : info.resharding->sources) resharding->add_sources(source.value());
  for (const ShardInfo& target : info.resharding->targets)
    ShardToProto(target, resharding->add_targets());
  resharding->set_is_switching(info.resharding->is_switching);
}

StatusOr<CollectionInfo> FromProto(const pb::Collection& in) {
  CollectionInfo info;
  info.id = CollectionId(in.id());
  VECTRON_ASSIGN_OR_RETURN(CollectionSettings settings, FromProto(in.settings()));
  info.config = std::move(settings.config);
  info.attributes = std::move(settings.attributes);
  info.created_at_ms = in.created_at_ms();
  info.aliases = {in.aliases().begin(), in.aliases().end()};
  VECTRON_ASSIGN_OR_RETURN(info.pending_change_scope, FenceScopeOf(in.changing()));
  for (const pb::PayloadField& entry : in.payload_schema()) {
    VECTRON_ASSIGN_OR_RETURN(info.payload_schema[entry.field()],
                             PayloadIndexFromProto(entry.index()));
  }
  VECTRON_ASSIGN_OR_RETURN(info.shards, ShardsFromProto(in.shards(), info.id));
  info.requested_shard_count = in.requested_shard_count();
  if (in.has_resharding()) {
    VECTRON_ASSIGN_OR_RETURN(info.resharding, ReshardingFromProto(in.resharding(), info));
  }
  return info;
}

void ToProto(const PlacementGroup& group, pb::PlacementGroup* out) {
  out->set_conf_version(group.conf_version);
  for (const ShardReplica& replica : group.replicas) ToProto(replica, out->add_replicas());
}

StatusOr<PlacementGroup> FromProto(const pb::PlacementGroup& in) {
  PlacementGroup group;
  group.conf_version = in.conf_version();
  VECTRON_ASSIGN_OR_RETURN(group.replicas, ReplicasFromProto(in.replicas()));
  return group;
}

void ToProto(const Tombstone& tombstone, pb::Tombstone* out) {
  out->set_group(tombstone.group.value());
  out->set_replica(tombstone.replica.value());
  out->set_node(tombstone.node.value());
  out->set_kept_for(tombstone.kept_for.value());
}

Tombstone FromProto(const pb::Tombstone& in) {
  return {GroupId(in.group()), ReplicaId(in.replica()), NodeId(in.node()),
          CollectionId(in.kept_for())};
}

void ToProto(const StoreGeneration& generation, pb::StoreGeneration* out) {
  out->set_number(generation.number);
  out->set_nonce(generation.nonce);
  out->set_previous_nonce(generation.previous_nonce);
}

StoreGeneration FromProto(const pb::StoreGeneration& in) {
  return {in.number(), in.nonce(), in.previous_nonce()};
}

void ToProto(const VersionRange& versions, pb::VersionRange* out) {
  out->set_min(versions.min);
  out->set_max(versions.max);
}

VersionRange FromProto(const pb::VersionRange& in) { return {in.min(), in.max()}; }

void ToProto(const Labels& labels, google::protobuf::RepeatedPtrField<pb::Label>* out) {
  for (const auto& [key, value] : labels) {
    pb::Label* label = out->Add();
    label->set_key(key);
    label->set_value(value);
  }
}

Labels FromProto(const google::protobuf::RepeatedPtrField<pb::Label>& in) {
  Labels labels;
  for (const pb::Label& label : in) labels.emplace_back(label.key(), label.value());
  return labels;
}

void ToProto(const NodeInfo& info, pb::Node* out) {
  WriteNodeFields(info, out);
  out->set_state(static_cast<uint32_t>(info.state));
}

StatusOr<NodeInfo> FromProto(const pb::Node& in) {
  NodeInfo info = ReadNodeFields(in);
  VECTRON_ASSIGN_OR_RETURN(info.state, NodeStateOf(in.state()));
  return info;
}

void ToProto(const SetPayloadIndex& change, pb::SetPayloadIndex* out) {
  out->set_collection(change.collection);
  out->set_field(change.field);
  if (change.index.has_value()) FillPayloadIndex(*change.index, out->mutable_index());
}

StatusOr<SetPayloadIndex> FromProto(const pb::SetPayloadIndex& in) {
  SetPayloadIndex change{in.collection(), in.field(), std::nullopt};
  if (in.has_index()) {
    VECTRON_ASSIGN_OR_RETURN(change.index, PayloadIndexFromProto(in.index()));
  }
  return change;
}

void ToProto(const ChangeSettings& change, pb::ChangeSettings* out) {
  ToProto(change.from, out->mutable_from());
  ToProto(change.to, out->mutable_to());
}

StatusOr<ChangeSettings> FromProto(const pb::ChangeSettings& in) {
  ChangeSettings change;
  VECTRON_ASSIGN_OR_RETURN(change.from, FromProto(in.from()));
  VECTRON_ASSIGN_OR_RETURN(change.to, FromProto(in.to()));
  return change;
}

void ToProto(const ChangeAliases& change, pb::ChangeAliases* out) {
  for (const AliasChange& alias_change : change.changes) {
    pb::AliasChange* message = out->add_changes();
    message->set_alias(alias_change.alias);
    message->set_collection(alias_change.collection);
    message->set_rename_from(alias_change.rename_from);
  }
}

ChangeAliases FromProto(const pb::ChangeAliases& in) {
  ChangeAliases change;
  for (const pb::AliasChange& alias_change : in.changes()) {
    change.changes.push_back(
        {alias_change.alias(), alias_change.collection(), alias_change.rename_from()});
  }
  return change;
}

void ToProto(const ApiKey& key, pb::ApiKey* out) {
  out->set_name(key.name);
  out->set_secret_hash(key.secret_hash);
  out->set_created_at_ms(key.created_at_ms);
  out->set_expires_at_ms(key.expires_at_ms);
  out->set_requests_per_minute_max(key.requests_per_minute_max);
  out->set_global_access(static_cast<uint32_t>(key.permissions.global));
  for (const auto& [collection, access] : key.permissions.collections) {
    pb::ApiKey::Grant* grant = out->add_collections();
    grant->set_collection(collection);
    grant->set_access(static_cast<uint32_t>(access));
  }
  if (key.permissions.tenant.has_value()) out->set_tenant(*key.permissions.tenant);
}

StatusOr<ApiKey> FromProto(const pb::ApiKey& in) {
  ApiKey key{in.name(), in.secret_hash(), in.created_at_ms(), in.expires_at_ms()};
  key.requests_per_minute_max = in.requests_per_minute_max();
  VECTRON_ASSIGN_OR_RETURN(key.permissions.global, AccessOf(in.global_access()));
  for (const pb::ApiKey::Grant& grant : in.collections()) {
    VECTRON_ASSIGN_OR_RETURN(key.permissions.collections[grant.collection()],
                             AccessOf(grant.access()));
  }
  if (in.has_tenant()) key.permissions.tenant = in.tenant();
  return key;
}

void ToProto(const PublishCollection& change, pb::PublishCollection* out) {
  out->set_staging_name(change.staging_name);
  out->set_id(change.id.value());
  out->set_name(change.name);
  out->set_metadata(change.attributes.metadata);
  *out->mutable_strict_mode() = change.attributes.strict_mode;
  *out->mutable_declared() = change.attributes.declared;
  *out->mutable_policies() = change.attributes.policies;
  for (const std::string& alias : change.aliases) out->add_aliases(alias);
  out->set_replace(change.replace);
}

PublishCollection FromProto(const pb::PublishCollection& in) {
  return {.staging_name = in.staging_name(),
          .id = CollectionId(in.id()),
          .name = in.name(),
          .attributes = {in.metadata(), in.strict_mode(), in.declared(), in.policies()},
          .aliases = {in.aliases().begin(), in.aliases().end()},
          .replace = in.replace()};
}

}  // namespace vectron::cluster::catalog_proto
