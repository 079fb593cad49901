#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "base/proto_mapping.h"
#include "cluster/placement_api.h"
#include "model/cluster_version.h"
#include "model/collection.h"
#include "vectron/internal/placement.pb.h"

// Conversions between the types in placement_api.h and the messages of
// vectron/internal/placement.proto. The messages are sent in RPCs between nodes, and stored in the
// Raft log and checkpoints of the catalog (the placement driver's cluster metadata). FromProto
// checks only that enum values are valid and that a collection has shards. It does not validate
// settings, hash ranges or API keys, and does not normalize payload indexes.

namespace vectron {

VECTRON_DECLARE_PROTO(cluster::CollectionSettings, internal::placement::CollectionSettings);
VECTRON_DECLARE_PROTO(cluster::ShardReplica, internal::placement::Replica);
VECTRON_DECLARE_PROTO(cluster::CollectionInfo, internal::placement::Collection);
VECTRON_DECLARE_PROTO(cluster::DroppedCollection::Record, internal::placement::DropRecord);
VECTRON_DECLARE_PROTO(cluster::DroppedCollection, internal::placement::DroppedCollection);
VECTRON_DECLARE_PROTO(cluster::PlacementGroup, internal::placement::PlacementGroup);
VECTRON_DECLARE_PROTO(cluster::Tombstone, internal::placement::Tombstone);
VECTRON_DECLARE_PROTO(cluster::StoreGeneration, internal::placement::StoreGeneration);
VECTRON_DECLARE_PROTO(VersionRange, internal::placement::VersionRange);
VECTRON_DECLARE_PROTO(cluster::Labels::value_type, internal::placement::Label);
VECTRON_DECLARE_PROTO(cluster::Roles, uint32_t);  // One bit for each disabled role.
VECTRON_DECLARE_PROTO(cluster::NodeInfo, internal::placement::Node);
VECTRON_DECLARE_PROTO(cluster::SetPayloadIndex, internal::placement::SetPayloadIndex);
VECTRON_DECLARE_PROTO(cluster::ChangeSettings, internal::placement::ChangeSettings);
VECTRON_DECLARE_PROTO(cluster::AliasChange, internal::placement::AliasChange);
VECTRON_DECLARE_PROTO(cluster::ChangeAliases, internal::placement::ChangeAliases);
VECTRON_DECLARE_PROTO(ApiKey, internal::placement::ApiKey);
VECTRON_DECLARE_PROTO(cluster::PublishCollection, internal::placement::PublishCollection);
VECTRON_DECLARE_PROTO(cluster::CloneCollection, internal::placement::CloneCollection);
VECTRON_DECLARE_PROTO(cluster::StandbyState, internal::placement::Standby);
VECTRON_DECLARE_PROTO(cluster::ChangeStandby, internal::placement::ChangeStandby);
// These types have more than one message.
void ToProto(const HashRange& range, internal::placement::HashRange* out);
void ToProto(const cluster::NodeInfo& node, internal::placement::RegisterNode* out);
Status FromProto(const internal::placement::RegisterNode& message, cluster::NodeInfo* out);

// Maps the members that NodeInfo and RegisterRequest have in common.
void MapNodeFields(auto& io, auto& value, auto& message) {
  VECTRON_FIELDS(node, store, labels, versions);
  VECTRON_FIELD(internal_address, value.addresses.internal);
  VECTRON_FIELD(http_address, value.addresses.http);
  VECTRON_FIELD(grpc_address, value.addresses.grpc);
  VECTRON_FIELD(disabled_roles, value.roles);
}

}  // namespace vectron

namespace vectron::cluster::catalog_proto {

namespace pb = ::vectron::internal::placement;

// Equal messages give equal bytes. Protobuf's default does not promise that for map fields, which
// collection settings have.
std::string Serialize(const google::protobuf::MessageLite& message);

}  // namespace vectron::cluster::catalog_proto
