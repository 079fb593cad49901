#include "placement/values_codec.h"

#include <fmt/format.h>

#include "base/check.h"
#include "model/payload/index_message.h"

namespace vectron::placement {

Status Malformed(std::string_view what) {
  return Corruption(fmt::format("the catalog's {} is malformed", what));
}

std::string Serialize(const google::protobuf::MessageLite& message) {
  std::string bytes;
  VECTRON_CHECK(message.SerializeToString(&bytes));
  return bytes;
}

void ToProto(const CollectionConfig& config, pb::CollectionSettings* out) {
  out->set_name(config.name);
  for (const VectorConfig& vector : config.vectors) {
    pb::Vector* v = out->add_vectors();
    v->set_name(vector.name);
    v->set_dimension(vector.dimension);
    v->set_metric(static_cast<uint32_t>(vector.metric));
    v->set_quantization(static_cast<uint32_t>(vector.quantization));
    v->set_hnsw_m(vector.hnsw.m);
    v->set_hnsw_ef_construction(vector.hnsw.ef_construction);
    v->set_hnsw_ef_search(vector.hnsw.ef_search);
    if (vector.kind != VectorKind::kDense) v->set_kind(static_cast<uint32_t>(vector.kind));
    v->set_idf_weighting(vector.idf_weighting);
    v->set_on_disk(vector.on_disk);
  }
  out->set_shard_count(config.shard_count);
  out->set_replication_factor(config.replication_factor);
}

StatusOr<CollectionConfig> FromProto(const pb::CollectionSettings& in) {
  CollectionConfig config;
  config.name = in.name();
  for (const pb::Vector& v : in.vectors()) {
    VectorConfig vector;
    vector.name = v.name();
    vector.dimension = v.dimension();
    vector.metric = static_cast<Metric>(v.metric());
    vector.quantization = static_cast<Quantization>(v.quantization());
    if (v.metric() < 1 || v.metric() > 4 || v.quantization() < 1 || v.quantization() > 2 ||
        v.kind() > 3) {
      return Malformed("vector metric, quantization or kind");
    }
    if (v.kind() != 0) vector.kind = static_cast<VectorKind>(v.kind());
    vector.idf_weighting = v.idf_weighting();
    vector.on_disk = v.on_disk();
    vector.hnsw = {v.hnsw_m(), v.hnsw_ef_construction(), v.hnsw_ef_search()};
    config.vectors.push_back(std::move(vector));
  }
  config.shard_count = in.shard_count();
  config.replication_factor = in.replication_factor();
  return config;
}

void ToProto(const cluster::CollectionSettings& settings, pb::CollectionSettings* out) {
  ToProto(settings.config, out);
  out->set_metadata(settings.attributes.metadata);
  out->set_strict_mode(settings.attributes.strict_mode);
}

StatusOr<FenceScope> FenceScopeOf(uint32_t value) {
  if (value > static_cast<uint32_t>(FenceScope::kAliasesAndSettings))
    return Malformed("fence scope");
  return static_cast<FenceScope>(value);
}

StatusOr<cluster::CollectionSettings> SettingsFromProto(const pb::CollectionSettings& in) {
  cluster::CollectionSettings settings;
  VECTRON_ASSIGN_OR_RETURN(settings.config, FromProto(in));
  settings.attributes = {in.metadata(), in.strict_mode()};
  return settings;
}

void ToProto(const cluster::Labels& labels, google::protobuf::RepeatedPtrField<pb::Label>* out) {
  for (const auto& [key, value] : labels) {
    pb::Label* label = out->Add();
    label->set_key(key);
    label->set_value(value);
  }
}

cluster::Labels FromProto(const google::protobuf::RepeatedPtrField<pb::Label>& in) {
  cluster::Labels labels;
  for (const pb::Label& label : in) labels.emplace_back(label.key(), label.value());
  return labels;
}

void ToProto(const cluster::StoreGeneration& generation, pb::StoreGeneration* out) {
  out->set_number(generation.number);
  out->set_mark(generation.mark);
  out->set_previous_mark(generation.previous_mark);
}

cluster::StoreGeneration FromProto(const pb::StoreGeneration& in) {
  return {in.number(), in.mark(), in.previous_mark()};
}

void ToProto(const cluster::Tombstone& tombstone, pb::Tombstone* out) {
  out->set_group(tombstone.group.value());
  out->set_replica(tombstone.replica.value());
  out->set_node(tombstone.node.value());
}

cluster::Tombstone FromProto(const pb::Tombstone& in) {
  return {GroupId(in.group()), ReplicaId(in.replica()), NodeId(in.node())};
}

StatusOr<cluster::NodeState> NodeStateOf(uint32_t value) {
  if (value < 1 || value > 3) return Malformed("node state");
  return static_cast<cluster::NodeState>(value);
}

void ToProto(const cluster::NodeInfo& info, pb::Node* out) {
  DescribeNode(info, out);
  out->set_state(static_cast<uint32_t>(info.state));
}

StatusOr<cluster::NodeInfo> FromProto(const pb::Node& in) {
  cluster::NodeInfo info = DescribedNode(in);
  VECTRON_ASSIGN_OR_RETURN(info.state, NodeStateOf(in.state()));
  return info;
}

StatusOr<PayloadIndex> FromProto(const vectron::internal::PayloadIndex& in) {
  PayloadIndex index = ToPayloadIndex(in);
  if (!NormalizePayloadIndex(&index).ok()) return Malformed("payload index");
  return index;
}

}  // namespace vectron::placement
