#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/cluster_version.h"
#include "model/collection.h"
#include "vectron/internal/placement.pb.h"

// Conversions between the types in placement_api.h and the messages of
// vectron/internal/placement.proto. The messages are sent in RPCs between nodes, and stored in the
// Raft log and checkpoints of the catalog (the placement driver's cluster metadata). Decoding fails
// with CORRUPTION if a message has an invalid value, such as an unknown enum value.

namespace vectron::cluster::catalog_proto {

namespace pb = ::vectron::internal::placement;

Status Malformed(std::string_view field_name);

// Equal messages give equal bytes. Protobuf's default does not promise that for map fields, which
// collection settings have.
std::string Serialize(const google::protobuf::MessageLite& message);

StatusOr<FenceScope> FenceScopeOf(uint32_t value);
StatusOr<NodeState> NodeStateOf(uint32_t value);

void ToProto(const std::vector<HashRange>& ranges,
             google::protobuf::RepeatedPtrField<pb::HashRange>* out);
std::vector<HashRange> FromProto(const google::protobuf::RepeatedPtrField<pb::HashRange>& in);

void ToProto(const CollectionSettings& settings, pb::CollectionSettings* out);
StatusOr<CollectionSettings> FromProto(const pb::CollectionSettings& in);

void ToProto(const ShardReplica& replica, pb::Replica* out);
StatusOr<ShardReplica> FromProto(const pb::Replica& in);

// FromProto checks only that enum values are valid and that there is at least one shard. It does
// not validate the settings or the hash ranges.
void ToProto(const CollectionInfo& info, pb::Collection* out);
StatusOr<CollectionInfo> FromProto(const pb::Collection& in);

void ToProto(const PlacementGroup& group, pb::PlacementGroup* out);
StatusOr<PlacementGroup> FromProto(const pb::PlacementGroup& in);

void ToProto(const Tombstone& tombstone, pb::Tombstone* out);
Tombstone FromProto(const pb::Tombstone& in);

void ToProto(const StoreGeneration& generation, pb::StoreGeneration* out);
StoreGeneration FromProto(const pb::StoreGeneration& in);

void ToProto(const VersionRange& versions, pb::VersionRange* out);
VersionRange FromProto(const pb::VersionRange& in);

void ToProto(const Labels& labels, google::protobuf::RepeatedPtrField<pb::Label>* out);
Labels FromProto(const google::protobuf::RepeatedPtrField<pb::Label>& in);

void ToProto(const NodeInfo& info, pb::Node* out);
StatusOr<NodeInfo> FromProto(const pb::Node& in);

// FromProto returns the payload index definition as it was encoded, without normalizing it.
void ToProto(const SetPayloadIndex& change, pb::SetPayloadIndex* out);
StatusOr<SetPayloadIndex> FromProto(const pb::SetPayloadIndex& in);

void ToProto(const ChangeSettings& change, pb::ChangeSettings* out);
StatusOr<ChangeSettings> FromProto(const pb::ChangeSettings& in);

void ToProto(const ChangeAliases& change, pb::ChangeAliases* out);
ChangeAliases FromProto(const pb::ChangeAliases& in);

// FromProto checks only that the access levels are valid. ValidateApiKey checks the rest.
void ToProto(const ApiKey& key, pb::ApiKey* out);
StatusOr<ApiKey> FromProto(const pb::ApiKey& in);

void ToProto(const PublishCollection& change, pb::PublishCollection* out);
PublishCollection FromProto(const pb::PublishCollection& in);

// Write and read the fields that pb::Node and pb::RegisterNode have in common.
template <typename Message>
void WriteNodeFields(const NodeInfo& info, Message* out) {
  out->set_node(info.node.value());
  out->set_store(info.store.value());
  out->set_internal_address(info.addresses.internal);
  out->set_http_address(info.addresses.http);
  out->set_grpc_address(info.addresses.grpc);
  out->set_disabled_roles((info.roles.placement ? 0 : 1) | (info.roles.worker ? 0 : 2) |
                          (info.roles.gateway ? 0 : 4));
  ToProto(info.labels, out->mutable_labels());
  ToProto(info.versions, out->mutable_versions());
}

template <typename Message>
NodeInfo ReadNodeFields(const Message& in) {
  NodeInfo info;
  info.node = NodeId(in.node());
  info.store = StoreId(in.store());
  info.addresses = {in.internal_address(), in.http_address(), in.grpc_address()};
  info.roles = {(in.disabled_roles() & 1) == 0, (in.disabled_roles() & 2) == 0,
                (in.disabled_roles() & 4) == 0};
  info.labels = FromProto(in.labels());
  info.versions = FromProto(in.versions());
  return info;
}

}  // namespace vectron::cluster::catalog_proto
