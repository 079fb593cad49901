#include "api/rest/qdrant_json/declared_settings.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "model/settings_reflection.h"

namespace vectron::api::rest {
namespace {

using Quantizer = Declared::Quantizer;

// Selects the supported quantization with the nearest number of bits per dimension. On a tie, it
// selects the one with more bits.
Quantization QuantizationOf(const Quantizer& declared) {
  using enum Quantization;
  // Indexed by the enum of each kind.
  constexpr Quantization kProduct[] = {kSq8, kRabitq4, kRabitq2, kRabitq1, kRabitq1};
  constexpr Quantization kBinary[] = {kRabitq1, kRabitq2, kRabitq2};
  constexpr Quantization kTurbo[] = {kRabitq1, kRabitq2, kRabitq2, kRabitq4, kSq8};
  static_assert(std::size(kProduct) == Quantizer::Product::Compression_ARRAYSIZE &&
                std::size(kBinary) == Quantizer::Binary::Encoding_ARRAYSIZE &&
                std::size(kTurbo) == Quantizer::Turbo::Width_ARRAYSIZE);
  if (declared.has_product()) return kProduct[declared.product().compression()];
  if (declared.has_binary()) return kBinary[declared.binary().encoding()];
  if (declared.has_turbo()) return kTurbo[declared.turbo().bits()];
  if (declared.has_automatic()) return kAuto;
  return declared.has_disabled() ? kNone : kSq8;
}

// Returns the closest setting in Qdrant's terms.
Quantizer QuantizerFor(Quantization quantization) {
  Quantizer declared;
  switch (quantization) {
    case Quantization::kNone:
      declared.set_disabled(true);
      break;
    case Quantization::kAuto:
      declared.set_automatic(true);
      break;
    case Quantization::kSq8:
      declared.mutable_scalar()->set_type(Quantizer::Scalar::TYPE_INT8);
      declared.mutable_scalar()->set_always_ram(true);
      break;
    case Quantization::kRabitq4:
      declared.mutable_product()->set_compression(Quantizer::Product::COMPRESSION_X8);
      break;
    case Quantization::kRabitq2:
      declared.mutable_binary()->set_encoding(Quantizer::Binary::ENCODING_TWO_BITS);
      break;
    case Quantization::kRabitq1:
      declared.mutable_binary()->set_encoding(Quantizer::Binary::ENCODING_ONE_BIT);
      break;
  }
  return declared;
}

// Returns the index settings that are in effect and have a JSON form.
std::vector<const SettingField*> DeclarableIndexSettings() {
  std::vector<const SettingField*> fields = IndexSettingsInEffect();
  std::erase_if(fields, [](const SettingField* field) { return JsonPathOf(*field).empty(); });
  return fields;
}

// Returns `vector` with the index settings that `own` and `collection` declare. Values outside
// Vectron's limits are clamped.
VectorConfig WithDeclaredIndex(VectorConfig vector, const Declared::Field& own,
                               const Declared& collection) {
  // Qdrant's values, indexed by IndexSettings::Effort.
  constexpr uint32_t kEfOfEffort[] = {64, 100, 200, 400};
  static_assert(std::size(kEfOfEffort) == model::IndexSettings::Effort_ARRAYSIZE);
  model::IndexSettings declared = collection.hnsw_config();
  declared.MergeFrom(own.hnsw_config());
  if (declared.has_indexing_effort() && !declared.has_ef_construct()) {
    declared.set_ef_construct(kEfOfEffort[declared.indexing_effort()]);
  }
  for (const SettingField* field : DeclarableIndexSettings()) {
    const SettingRange range = ValidRangeOf(*field);
    SettingValue value = GetSetting(declared, *field);
    if (!HasDefaultValue(declared, *field)) value = std::clamp(value, range.min, range.max);
    SetSetting(*field, value, &vector.index);
  }
  if (own.has_quantization_config()) {
    vector.quantization = QuantizationOf(own.quantization_config());
  } else if (collection.has_quantization_config()) {
    vector.quantization = QuantizationOf(collection.quantization_config());
  } else if (vector.quantization != Quantization::kAuto) {
    vector.quantization = Quantization::kSq8;  // The default of version 2.0.
  }
  return vector;
}

const Declared::Field& FieldOf(const Declared& declared, const VectorConfig& vector) {
  const auto found = declared.fields().find(vector.name);
  return found != declared.fields().end() ? found->second : Declared::Field::default_instance();
}

// Adds the settings of `vector` to its declaration where the declarations imply other values.
void DeclareDifferences(const VectorConfig& vector, Declared* declared) {
  if (vector.is_sparse()) return;
  const VectorConfig implied = WithDeclaredIndex(vector, FieldOf(*declared, vector), *declared);
  if (implied == vector) return;
  Declared::Field& own = (*declared->mutable_fields())[vector.name];
  for (const SettingField* field : DeclarableIndexSettings()) {
    const SettingValue value = GetSetting(vector.index, *field);
    if (value != GetSetting(implied.index, *field))
      SetSetting(*field, value, own.mutable_hnsw_config());
  }
  if (implied.index.m() != vector.index.m()) own.mutable_hnsw_config()->clear_m_is_zero();
  if (implied.quantization != vector.quantization) {
    *own.mutable_quantization_config() = QuantizerFor(vector.quantization);
  }
}

// Like MergeFrom, but a quantization config replaces the old one as a whole.
template <typename Settings>
void MergeSettings(const Settings& patch, Settings* settings) {
  if (patch.has_quantization_config()) settings->clear_quantization_config();
  settings->MergeFrom(patch);
}

// Makes `on_disk` and `memory` agree with the vector field, if the client used them.
void ReportPlacement(const VectorConfig& vector, Declared::Field* own) {
  if (own->has_on_disk() || (vector.on_disk && !own->has_memory()))
    own->set_on_disk(vector.on_disk);
  if (own->has_memory() && vector.on_disk != (own->memory() == model::MEMORY_COLD)) {
    own->set_memory(vector.on_disk ? model::MEMORY_COLD : model::MEMORY_CACHED);
  }
}

Declared PlaceholderSettings() {
  Declared settings;
  settings.mutable_params()->set_on_disk_payload(true);
  model::IndexSettings* const hnsw = settings.mutable_hnsw_config();
  hnsw->set_full_scan_threshold(0);
  hnsw->set_max_indexing_threads(0);
  hnsw->set_on_disk(false);
  Declared::Optimizer* const optimizer = settings.mutable_optimizer_config();
  optimizer->set_deleted_threshold(0);
  optimizer->set_vacuum_min_vector_number(100);
  optimizer->set_default_segment_number(1);
  optimizer->set_indexing_threshold(0);
  optimizer->set_flush_interval_sec(0);
  settings.mutable_wal_config()->set_wal_capacity_mb(1);
  settings.mutable_wal_config()->set_wal_segments_ahead(0);
  return settings;
}

}  // namespace

void DeclareSettingsInEffect(cluster::CollectionSettings* settings) {
  for (const VectorConfig& vector : settings->config.vectors) {
    DeclareDifferences(vector, &settings->attributes.declared);
  }
}

void ApplyDeclaredSettings(const Declared& patch, cluster::CollectionSettings* settings) {
  Declared& declared = settings->attributes.declared;
  Declared collection_patch = patch;
  collection_patch.clear_fields();
  MergeSettings(collection_patch, &declared);
  for (const auto& field : patch.fields()) {
    MergeSettings(field.second, &(*declared.mutable_fields())[field.first]);
  }
  for (VectorConfig& vector : settings->config.vectors) {
    if (vector.is_sparse()) continue;
    vector = WithDeclaredIndex(vector, FieldOf(declared, vector), declared);
    const Declared::Field& change = FieldOf(patch, vector);
    if (change.has_on_disk()) vector.on_disk = change.on_disk();
    if (change.has_memory()) vector.on_disk = change.memory() == model::MEMORY_COLD;
  }
}

Declared ReportedSettings(cluster::CollectionSettings settings) {
  DeclareSettingsInEffect(&settings);
  const std::vector<VectorConfig>& vectors = settings.config.vectors;
  Declared shown = PlaceholderSettings();
  shown.MergeFrom(settings.attributes.declared);
  const VectorConfig defaults = WithDeclaredIndex({}, {}, shown);
  model::IndexSettings* const hnsw = shown.mutable_hnsw_config();
  for (const SettingField* field : DeclarableIndexSettings()) {
    if (hnsw->GetReflection()->HasField(*hnsw, field)) continue;
    SetSetting(*field, GetSetting(defaults.index, *field), hnsw);
  }
  if (!shown.has_quantization_config()) {
    *shown.mutable_quantization_config() = QuantizerFor(defaults.quantization);
  }
  // Qdrant's format has no name for automatic or no quantization, and cannot say that a field lacks
  // the quantization of its collection. If there is such a field, show the collection's
  // quantization on each field that uses it, and none on the collection.
  const auto has_field_with = [&vectors](Quantization quantization) {
    return std::any_of(vectors.begin(), vectors.end(), [&](const VectorConfig& vector) {
      return !vector.is_sparse() && vector.quantization == quantization;
    });
  };
  const bool has_unquantized_field = has_field_with(Quantization::kNone);
  const bool is_shown_by_field = has_unquantized_field || has_field_with(Quantization::kAuto) ||
                                 shown.quantization_config().has_automatic();
  for (const VectorConfig& vector : vectors) {
    DeclareDifferences(vector, &shown);
    Declared::Field& own = (*shown.mutable_fields())[vector.name];
    if (vector.is_sparse()) continue;
    if (is_shown_by_field && !own.has_quantization_config()) {
      *own.mutable_quantization_config() = shown.quantization_config();
    }
    if (own.quantization_config().has_disabled() || own.quantization_config().has_automatic())
      own.clear_quantization_config();
    if (own.hnsw_config().m_is_zero()) own.mutable_hnsw_config()->set_m(0);
    ReportPlacement(vector, &own);
  }
  if (is_shown_by_field) shown.clear_quantization_config();
  if (has_unquantized_field) shown.mutable_quantization_config()->set_disabled(true);
  if (hnsw->m_is_zero()) hnsw->set_m(0);
  if (shown.rescoring_strategy() == Declared::RESCORING_AUTO) shown.clear_rescoring_strategy();
  return shown;
}

}  // namespace vectron::api::rest
