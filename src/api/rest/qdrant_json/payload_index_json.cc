#include "api/rest/qdrant_json/payload_index_json.h"

#include <optional>
#include <string>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/json_reader.h"
#include "model/text/analysis_json.h"

namespace vectron::api::rest {
namespace {

Status ReadOptionalBool(JsonReader* json, std::optional<bool>* option) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadBool(&option->emplace());
}

// Reads a string and converts it to an enum with `from_name`.
template <typename Value, typename Enum>
Status ReadEnum(JsonReader* json, StatusOr<Enum> (*from_name)(std::string_view), Value* value) {
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  const StatusOr<Enum> parsed = from_name(name);
  if (!parsed.ok()) return json->Error(std::string(parsed.status().message()));
  *value = *parsed;
  return OkStatus();
}

Status ReadTextOption(JsonReader* json, std::string_view key, TextAnalysis* text) {
  std::string_view value;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&value));
  const Status status = SetTextOption(key, value, text);
  return status.ok() ? status : json->Error(std::string(status.message()));
}

// Reads a boolean or {"type":"bm25"}.
Status ReadScoring(JsonReader* json, bool* scoring) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() != JsonReader::Kind::kObject) return json->ReadBool(scoring);
  *scoring = true;
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key != "type") return json->UnknownField(key);
    std::string type;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&type));
    return type == "bm25" ? OkStatus() : json->Error("expected bm25");
  });
}

template <typename T>
void WriteOption(std::string_view key, const std::optional<T>& option, JsonWriter* json) {
  if (option.has_value()) json->Key(key).Value(*option);
}

}  // namespace

Status ReadFieldSchema(JsonReader* json, PayloadIndex* index) {
  if (json->Peek() == JsonReader::Kind::kString) {
    return ReadEnum(json, PayloadTypeFromName, &index->type);
  }
  bool has_type = false;
  bool has_tokenizer = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "type") {
      has_type = true;
      return ReadEnum(json, PayloadTypeFromName, &index->type);
    }
    if (key == "prefix") return ReadOptionalBool(json, &index->prefix);
    if (key == "lookup") return ReadOptionalBool(json, &index->lookup);
    if (key == "range") return ReadOptionalBool(json, &index->range);
    if (key == "is_tenant") return ReadOptionalBool(json, &index->is_tenant);
    if (key == "is_principal") return ReadOptionalBool(json, &index->is_principal);
    if (key == "enable_hnsw") return ReadOptionalBool(json, &index->enable_hnsw);
    if (key == "on_disk") return ReadOptionalBool(json, &index->on_disk);
    if (key == "nested") return json->TryReadNull() ? OkStatus() : json->ReadString(&index->nested);
    if (key == "scoring") return ReadScoring(json, &index->text.scoring);
    has_tokenizer |= key == "tokenizer" && json->Peek() != JsonReader::Kind::kNull;
    if (key != "memory") return ReadTextOption(json, key, &index->text);
    return json->TryReadNull() ? OkStatus()
                               : ReadEnum(json, MemoryPlacementFromName, &index->memory);
  }));
  if (index->text.scoring && !has_tokenizer) index->text.tokenizer = Tokenizer::kAuto;
  return has_type ? OkStatus() : json->Error("'type' is missing");
}

StatusOr<FieldIndexRequest> ParseCreateFieldIndex(std::string_view body) {
  FieldIndexRequest request;
  bool has_field = false;
  bool has_schema = false;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "field_name") {
          has_field = true;
          return json->ReadString(&request.field);
        }
        // "field_type" is the legacy name of "field_schema".
        if (key != "field_schema" && key != "field_type") return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        if (has_schema)
          return json->Error("'field_schema' and 'field_type' cannot be used together");
        has_schema = true;
        return ReadFieldSchema(json, &request.index);
      }));
  if (!has_field) return InvalidArgument("'field_name' is missing");
  if (!has_schema)
    return InvalidArgument("'field_schema' is missing: field types are not inferred");
  return request;
}

void WritePayloadIndex(const PayloadIndex& index, uint64_t indexed_count, JsonWriter* json) {
  json->Begin('{').Key("data_type").Value(PayloadTypeName(index.type));
  if (index != PayloadIndex{.type = index.type}) {
    json->Key("params").Begin('{').Key("type").Value(PayloadTypeName(index.type));
    WriteOption("prefix", index.prefix, json);
    WriteOption("lookup", index.lookup, json);
    WriteOption("range", index.range, json);
    if (index.type == PayloadType::kText) {
      std::string options;
      AppendTextOptions(index.text, &options);
      json->Raw(options);
    }
    if (!index.nested.empty()) json->Key("nested").Value(std::string_view(index.nested));
    WriteOption("is_tenant", index.is_tenant, json);
    WriteOption("is_principal", index.is_principal, json);
    WriteOption("enable_hnsw", index.enable_hnsw, json);
    WriteOption("on_disk", index.on_disk, json);
    if (index.memory) json->Key("memory").Value(MemoryPlacementName(*index.memory));
    json->End('}');
  }
  json->Key("points").Value(indexed_count).End('}');
}

}  // namespace vectron::api::rest
