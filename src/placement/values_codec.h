#pragma once

#include <string_view>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/collection.h"
#include "placement/catalog.h"
#include "vectron/internal/placement.pb.h"

namespace vectron::placement {

namespace pb = ::vectron::internal::placement;

// Serialization helpers shared by commands and checkpoints (catalog_codec.h).

Status Malformed(std::string_view what);

std::string Serialize(const google::protobuf::MessageLite& message);
template <typename Message>
StatusOr<Message> Parse(std::string_view bytes, std::string_view what) {
  Message message;
  if (bytes.size() > INT32_MAX ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Malformed(what);
  }
  return message;
}

void ToProto(const CollectionConfig& config, pb::CollectionSettings* out);
StatusOr<CollectionConfig> FromProto(const pb::CollectionSettings& in);
void ToProto(const cluster::CollectionSettings& settings, pb::CollectionSettings* out);
StatusOr<cluster::CollectionSettings> SettingsFromProto(const pb::CollectionSettings& in);

StatusOr<FenceScope> FenceScopeOf(uint32_t value);

// Rejects values written by a newer version.
StatusOr<PayloadIndex> FromProto(const vectron::internal::PayloadIndex& in);

void ToProto(const cluster::Labels& labels, google::protobuf::RepeatedPtrField<pb::Label>* out);
cluster::Labels FromProto(const google::protobuf::RepeatedPtrField<pb::Label>& in);

void ToProto(const cluster::Tombstone& tombstone, pb::Tombstone* out);
cluster::Tombstone FromProto(const pb::Tombstone& in);

void ToProto(const cluster::StoreGeneration& generation, pb::StoreGeneration* out);
cluster::StoreGeneration FromProto(const pb::StoreGeneration& in);

void ToProto(const cluster::NodeInfo& info, pb::Node* out);
StatusOr<cluster::NodeInfo> FromProto(const pb::Node& in);
StatusOr<cluster::NodeState> NodeStateOf(uint32_t value);

// Writes the fields that pb::Node and pb::RegisterNode have in common.
template <typename Message>
void DescribeNode(const cluster::NodeInfo& info, Message* out) {
  out->set_node(info.node.value());
  out->set_store(info.store.value());
  out->set_internal_address(info.addresses.internal);
  out->set_http_address(info.addresses.http);
  out->set_grpc_address(info.addresses.grpc);
  out->set_roles_off((info.roles.placement ? 0 : 1) | (info.roles.worker ? 0 : 2) |
                     (info.roles.gateway ? 0 : 4));
  ToProto(info.labels, out->mutable_labels());
}

template <typename Message>
cluster::NodeInfo DescribedNode(const Message& in) {
  cluster::NodeInfo info;
  info.node = NodeId(in.node());
  info.store = StoreId(in.store());
  info.addresses = {in.internal_address(), in.http_address(), in.grpc_address()};
  info.roles = {(in.roles_off() & 1) == 0, (in.roles_off() & 2) == 0, (in.roles_off() & 4) == 0};
  info.labels = FromProto(in.labels());
  return info;
}

}  // namespace vectron::placement
