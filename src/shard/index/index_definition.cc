#include "shard/index/index_definition.h"

#include <fmt/format.h>

#include "index/factory.h"
#include "model/payload/index_message.h"
#include "model/vector_config_codec.h"

namespace vectron::shard {

IndexDefinition PointsIndex() {
  IndexDefinition definition;
  definition.set_kind(IndexDefinition::POINTS);
  return definition;
}

IndexDefinition ValuesIndex(const PayloadPath& path) {
  IndexDefinition definition;
  definition.set_kind(IndexDefinition::VALUES);
  definition.set_path(path.ToString());
  return definition;
}

IndexDefinition TextIndex(const PayloadPath& path, const TextAnalysis& analysis) {
  IndexDefinition definition = ValuesIndex(path);
  definition.set_kind(IndexDefinition::TEXT);
  FillTextAnalysis(analysis, definition.mutable_analysis());
  return definition;
}

IndexDefinition FieldIndex(const Schema& schema, size_t field_number,
                           const VectorConfig* settings) {
  const VectorConfig& config = schema.vector(field_number);
  IndexDefinition definition;
  definition.set_kind(IndexDefinition::SPARSE);
  definition.set_field_number(static_cast<uint32_t>(field_number));
  definition.set_added_at(schema.field_state(field_number).changed_at_index);
  if (config.is_sparse()) return definition;
  VectorConfig space;
  space.dimension = config.dimension;
  space.metric = config.metric;
  space.kind = config.kind;
  space.datatype = config.datatype;
  const VectorConfig field = WithIndexSettings(space, settings != nullptr ? *settings : config);
  const index::IndexKind& kind = index::KindOf(field);
  definition.set_kind(kind.id);
  EncodeVectorConfig(kind.relevant_settings(field), definition.mutable_field());
  return definition;
}

bool IsValidDefinition(const IndexDefinition& definition, const Schema& schema) {
  if (definition.kind() == IndexDefinition::POINTS) return !definition.has_field();
  if (definition.kind() == IndexDefinition::VALUES || definition.kind() == IndexDefinition::TEXT) {
    PayloadIndex text{.type = PayloadType::kText, .text = ToTextAnalysis(definition.analysis())};
    return !definition.has_field() && PayloadPath::Parse(definition.path()).ok() &&
           NormalizePayloadIndex(&text).ok();
  }
  if (definition.field_number() >= schema.size()) return false;
  const std::optional<VectorConfig> settings = DecodeVectorConfig(definition.field());
  return FieldIndex(schema, definition.field_number(), settings ? &*settings : nullptr)
             .SerializeAsString() == definition.SerializeAsString();
}

std::string Describe(const IndexDefinition& definition) {
  if (definition.kind() == IndexDefinition::POINTS) return "the index of tenants";
  if (definition.path().empty())
    return fmt::format("the index of vector field {}", definition.field_number());
  return fmt::format("the {} index of '{}'",
                     definition.kind() == IndexDefinition::TEXT ? "text" : "payload",
                     definition.path());
}

}  // namespace vectron::shard
