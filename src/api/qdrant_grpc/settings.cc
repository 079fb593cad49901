#include "api/qdrant_grpc/settings.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <utility>
#include <vector>

#include "api/rest/qdrant_json/fields.h"

namespace vectron::api::qdrant_grpc {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::EnumValueDescriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// Differences between the protobuf and JSON formats ---------------------------------------------

// Returns the JSON key that corresponds to `field`, or "" if the field does not appear in JSON.
std::string_view MemberName(const FieldDescriptor& field) {
  const std::string& name = field.name();
  if (name == "vectors_config") return "vectors";
  if (name == "sparse_vectors_config") return "sparse_vectors";
  if (name == "turboquant") return "turbo";
  const bool is_omitted =
      rest::IsOneOf(name, {"collection_name", "timeout"}) || name.starts_with("deprecated_");
  return is_omitted ? std::string_view() : name;
}

// A wrapper message has no JSON object of its own. It is written as the value of its only set
// field.
bool IsWrapper(const Descriptor& type) {
  return rest::IsOneOf(
      type.name(), {"VectorsConfig", "VectorsConfigDiff", "VectorParamsMap", "VectorParamsDiffMap",
                    "SparseVectorConfig", "StrictModeSparseConfig", "StrictModeMultivectorConfig",
                    "MaxOptimizationThreads", "BinaryQuantizationQueryEncoding"});
}

// A tagged union is written to JSON as the object of its only set field, plus a "type" member.
bool IsTaggedUnion(const Descriptor& type) {
  return rest::IsOneOf(type.name(), {"PayloadIndexParams", "StemmingAlgorithm"});
}

// Returns the "type" value for a field of a tagged union, e.g. "keyword" for keyword_index_params.
std::string_view TagOf(const FieldDescriptor& field) {
  const std::string_view name = field.name();
  return name == "disabled" ? "none" : name.substr(0, name.find('_'));
}

// Returns the JSON string for an enum value. Most are in snake case, e.g. "max_sim" for MaxSim.
std::string EnumText(const EnumValueDescriptor& value) {
  if (rest::IsOneOf(value.type()->name(), {"Distance", "ReplicaState"})) return value.name();
  if (value.name() == "IndexingEffortXHigh") return "xhigh";
  std::string_view name = value.name();
  for (const std::string_view prefix : {"IndexingAlgorithm", "IndexingEffort", "Rescoring"}) {
    if (name.starts_with(prefix)) name.remove_prefix(prefix.size());
  }
  std::string text;
  for (const char c : name) {
    if (absl::ascii_isupper(c) && !text.empty() && absl::ascii_islower(text.back())) text += '_';
    text += absl::ascii_tolower(c);
  }
  return text;
}

// Returns true for the enum values that mean "not set". They are written as JSON null.
bool IsUnsetValue(const EnumValueDescriptor& value) {
  return value.name().contains("Unknown") ||
         (value.name() == "Default" && value.type()->name() == "Datatype");
}

// Messages to JSON ------------------------------------------------------------------------------

// Writes a map field as a JSON object. Reflection exposes its entries as messages with the fields
// `key` and `value`.
Status WriteMap(const Message& message, const FieldDescriptor& field, JsonWriter* json) {
  const Reflection& reflection = *message.GetReflection();
  json->Begin('{');
  for (int i = 0; i < reflection.FieldSize(message, &field); ++i) {
    const Message& entry = reflection.GetRepeatedMessage(message, &field, i);
    const Descriptor& type = *entry.GetDescriptor();
    json->Key(entry.GetReflection()->GetString(entry, type.map_key()));
    VECTRON_RETURN_IF_ERROR(
        WriteSettings(entry.GetReflection()->GetMessage(entry, type.map_value()), json));
  }
  json->End('}');
  return OkStatus();
}

Status WriteField(const Message& message, const FieldDescriptor& field, JsonWriter* json) {
  const Reflection& reflection = *message.GetReflection();
  if (field.is_map()) return WriteMap(message, field, json);
  if (field.is_repeated()) {  // All repeated settings fields hold strings.
    json->Begin('[');
    for (int i = 0; i < reflection.FieldSize(message, &field); ++i) {
      json->Value(std::string_view(reflection.GetRepeatedString(message, &field, i)));
    }
    json->End(']');
    return OkStatus();
  }
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return WriteSettings(reflection.GetMessage(message, &field), json);
    case FieldDescriptor::CPPTYPE_ENUM: {
      const EnumValueDescriptor* const value =
          field.enum_type()->FindValueByNumber(reflection.GetEnumValue(message, &field));
      if (value == nullptr) return InvalidArgument(fmt::format("unknown {}", field.name()));
      IsUnsetValue(*value) ? json->Null() : json->Value(std::string_view(EnumText(*value)));
      break;
    }
    case FieldDescriptor::CPPTYPE_STRING:
      json->Value(std::string_view(reflection.GetString(message, &field)));
      break;
    case FieldDescriptor::CPPTYPE_BOOL:
      json->Value(reflection.GetBool(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_UINT32:
      json->Value(reflection.GetUInt32(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_UINT64:
      json->Value(reflection.GetUInt64(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_FLOAT:
      json->Value(reflection.GetFloat(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_DOUBLE:
      json->Value(reflection.GetDouble(message, &field));
      break;
    default:
      return Internal(fmt::format("the type of {} has no JSON form", field.full_name()));
  }
  return OkStatus();
}

Status WriteMembers(const Message& message, JsonWriter* json) {
  const Descriptor& type = *message.GetDescriptor();
  const Reflection& reflection = *message.GetReflection();
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const bool is_set = field.is_repeated()
                            ? reflection.FieldSize(message, &field) > 0
                            : !field.has_presence() || reflection.HasField(message, &field);
    if (!is_set || MemberName(field).empty()) continue;
    VECTRON_RETURN_IF_ERROR(WriteField(message, field, &json->Key(MemberName(field))));
  }
  return OkStatus();
}

const FieldDescriptor* FirstSetField(const Message& message) {
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  return fields.empty() ? nullptr : fields.front();
}

// JSON to messages ------------------------------------------------------------------------------

void FillMessage(const pb::Value& value, Message* out);

const pb::Value& MemberOf(const pb::Value& object, std::string_view name) {
  const ValueMap& members = object.struct_value().fields();
  const auto found = members.find(std::string(name));
  return found == members.end() ? pb::Value::default_instance() : found->second;
}

void FillRepeatedField(const pb::Value& value, const FieldDescriptor& field, Message* out) {
  const Reflection& reflection = *out->GetReflection();
  for (const auto& member : value.struct_value().fields()) {
    if (!field.is_map()) break;
    Message* const entry = reflection.AddMessage(out, &field);
    const Descriptor& type = *entry->GetDescriptor();
    entry->GetReflection()->SetString(entry, type.map_key(), member.first);
    FillMessage(member.second, entry->GetReflection()->MutableMessage(entry, type.map_value()));
  }
  for (const pb::Value& element : value.list_value().values()) {
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      FillMessage(element, reflection.AddMessage(out, &field));
    } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      reflection.AddString(out, &field, element.string_value());
    }
  }
}

void FillNumber(const pb::Value& value, const FieldDescriptor& field, Message* out) {
  const Reflection& reflection = *out->GetReflection();
  const double number =
      value.has_double_value() ? value.double_value() : static_cast<double>(value.integer_value());
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_DOUBLE) {
    reflection.SetDouble(out, &field, number);
  } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_FLOAT) {
    reflection.SetFloat(out, &field, static_cast<float>(number));
  } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_UINT32) {
    reflection.SetUInt32(out, &field, number < UINT32_MAX ? value.integer_value() : UINT32_MAX);
  } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_UINT64) {
    // ParseValueMap stores an integer above INT64_MAX as a double. Use UINT64_MAX for such a value.
    reflection.SetUInt64(out, &field,
                         value.has_double_value() ? UINT64_MAX : value.integer_value());
  }
}

void FillField(const pb::Value& value, const FieldDescriptor& field, Message* out) {
  const Reflection& reflection = *out->GetReflection();
  if (value.has_null_value() || value.kind_case() == pb::Value::KIND_NOT_SET) return;
  if (field.is_repeated()) return FillRepeatedField(value, field, out);
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      // Some settings are a boolean in JSON but an empty message in protobuf (for example
      // KeywordPrefixParams). The message is present for true and absent for false.
      if (value.has_bool_value() && !value.bool_value()) return;
      return FillMessage(value, reflection.MutableMessage(out, &field));
    case FieldDescriptor::CPPTYPE_ENUM:
      for (int i = 0; i < field.enum_type()->value_count(); ++i) {
        const EnumValueDescriptor* const candidate = field.enum_type()->value(i);
        if (EnumText(*candidate) != value.string_value()) continue;
        reflection.SetEnum(out, &field, candidate);
      }
      return;
    case FieldDescriptor::CPPTYPE_STRING:
      return reflection.SetString(out, &field, value.string_value());
    case FieldDescriptor::CPPTYPE_BOOL:
      return reflection.SetBool(out, &field, value.bool_value());
    default:
      if (value.has_integer_value() || value.has_double_value()) FillNumber(value, field, out);
  }
}

void FillMessage(const pb::Value& value, Message* out) {
  const Descriptor& type = *out->GetDescriptor();
  if (&type == pb::Value::descriptor()) return out->CopyFrom(value);
  if (type.name() == "VectorsConfig") {
    const bool is_unnamed = MemberOf(value, "size").has_integer_value();
    return FillField(value, *type.FindFieldByName(is_unnamed ? "params" : "params_map"), out);
  }
  if (value.has_string_value() && type.name() == "OptimizerStatus") {  // The string is "ok".
    return out->GetReflection()->SetBool(out, type.FindFieldByName("ok"), true);
  }
  if (value.has_string_value() && type.name() == "StopwordsSet") {  // The string is a language.
    return out->GetReflection()->AddString(out, type.FindFieldByName("languages"),
                                           value.string_value());
  }
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    if (IsWrapper(type)) {
      // Try every field. Only the one whose type matches the JSON value gets set.
      FillField(value, field, out);
    } else if (!IsTaggedUnion(type)) {
      FillField(MemberOf(value, MemberName(field)), field, out);
    } else if (TagOf(field) == MemberOf(value, "type").string_value()) {
      FillField(value, field, out);
    }
  }
}

}  // namespace

Status WriteSettings(const Message& message, JsonWriter* json) {
  const Descriptor& type = *message.GetDescriptor();
  if (&type == pb::Value::descriptor()) {
    pb::Value value;
    value.CopyFrom(message);
    return WriteValue(value, json);
  }
  const FieldDescriptor* const first = FirstSetField(message);
  const std::string_view first_name = first == nullptr ? std::string_view() : first->name();
  if (type.name() == "KeywordPrefixParams") {
    json->Value(true);
    return OkStatus();
  }
  if (type.name() == "QuantizationConfigDiff" && first_name == "disabled") {
    json->Value("Disabled");
    return OkStatus();
  }
  // In the JSON that updates a collection, the settings of the unnamed vector field are nested
  // under the key "". In the JSON that creates a collection, they are not nested.
  const bool is_unnamed_update = type.name() == "VectorsConfigDiff" && first_name == "params";
  if (first != nullptr && IsWrapper(type) && !is_unnamed_update) {
    return WriteField(message, *first, json);
  }
  json->Begin('{');
  if (is_unnamed_update) {
    VECTRON_RETURN_IF_ERROR(WriteField(message, *first, &json->Key("")));
  } else if (first != nullptr && IsTaggedUnion(type)) {
    json->Key("type").Value(TagOf(*first));
    VECTRON_RETURN_IF_ERROR(
        WriteMembers(message.GetReflection()->GetMessage(message, first), json));
  } else {
    VECTRON_RETURN_IF_ERROR(WriteMembers(message, json));
  }
  json->End('}');
  return OkStatus();
}

StatusOr<std::string> ToSettingsJson(const Message& message) {
  std::string text;
  JsonWriter json(&text);
  VECTRON_RETURN_IF_ERROR(WriteSettings(message, &json));
  return text;
}

Status FillMessageFromJson(std::string_view object, Message* out) {
  pb::Value value;
  VECTRON_RETURN_IF_ERROR(
      ParseValueMap(object, value.mutable_struct_value()->mutable_fields()).status());
  FillMessage(value, out);
  return OkStatus();
}

}  // namespace vectron::api::qdrant_grpc
