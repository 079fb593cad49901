#include "model/vector_config_codec.h"

#include "model/derived_vectors.h"
#include "model/settings_reflection.h"

namespace vectron {
namespace {

template <typename Enum>
bool IsFromOneTo(uint32_t value, Enum last) {
  return value >= 1 && value <= static_cast<uint32_t>(last);
}

}  // namespace

void EncodeVectorConfig(const VectorConfig& config, internal::VectorField* out) {
  out->set_name(config.name);
  out->set_dimension(config.dimension);
  out->set_metric(static_cast<uint32_t>(config.metric));
  out->set_quantization(static_cast<uint32_t>(config.quantization));
  if (config.kind != VectorKind::kDense) out->set_kind(static_cast<uint32_t>(config.kind));
  out->set_idf_weighting(config.idf_weighting);
  out->set_on_disk(config.on_disk);
  out->set_model(config.model);
  for (const PayloadPath& path : config.source.fields()) out->add_source(path.ToString());
  out->set_source_template(config.source.text_template());
  out->set_datatype(static_cast<uint32_t>(config.datatype));
  out->set_added_version(config.added_version);

  model::IndexSettings others = config.index;
  out->set_hnsw_m(static_cast<uint32_t>(others.m()));
  out->set_hnsw_ef_construction(static_cast<uint32_t>(others.ef_construct()));
  out->set_hnsw_ef_search(others.ef_search());
  others.clear_m();
  others.clear_ef_construct();
  others.clear_ef_search();
  // Defaults are omitted, so that a field which uses no later setting has the bytes of 1.0.0.
  for (const SettingField* field : IndexSettingsInEffect()) {
    if (HasDefaultValue(others, *field)) continue;
    SetSetting(*field, GetSetting(others, *field), out->mutable_index());
  }
}

std::optional<VectorConfig> DecodeVectorConfig(const internal::VectorField& message) {
  StatusOr<TextSource> source = TextSource::Make({message.source().begin(), message.source().end()},
                                                 message.source_template());
  if (!source.ok() || !IsFromOneTo(message.metric(), Metric::kManhattan) ||
      !IsFromOneTo(message.quantization(), Quantization::kAuto) ||
      (message.kind() != 0 && !IsFromOneTo(message.kind(), VectorKind::kMulti))) {
    return std::nullopt;
  }
  VectorConfig config{
      .name = message.name(),
      .dimension = message.dimension(),
      .metric = static_cast<Metric>(message.metric()),
      .quantization = static_cast<Quantization>(message.quantization()),
      .index = message.index(),
      .kind = message.kind() == 0 ? VectorKind::kDense : static_cast<VectorKind>(message.kind()),
      .idf_weighting = message.idf_weighting(),
      .on_disk = message.on_disk(),
      .datatype = static_cast<Datatype>(message.datatype()),
      .added_version = message.added_version(),
      .model = message.model(),
      .source = *std::move(source)};
  config.index.set_m(message.hnsw_m());
  config.index.set_ef_construct(message.hnsw_ef_construction());
  config.index.set_ef_search(message.hnsw_ef_search());
  return config;
}

Status RequireVectorFeatures(const std::vector<VectorConfig>& vectors, ClusterVersion version) {
  for (const VectorConfig& vector : vectors) {
    VECTRON_RETURN_IF_ERROR(RequireSettings(vector.index, version));
    if (vector.quantization == Quantization::kAuto)
      VECTRON_RETURN_IF_ERROR(RequireFeature(kAutoQuantization, version));
  }
  return HasDerivedFields(vectors) ? RequireFeature(kDerivedVectors, version) : OkStatus();
}

}  // namespace vectron
