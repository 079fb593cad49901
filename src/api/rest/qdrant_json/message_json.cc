#include "api/rest/qdrant_json/message_json.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "api/rest/qdrant_json/fields.h"
#include "base/check.h"
#include "model/collection.h"
#include "model/settings_reflection.h"

namespace vectron::api::rest {
namespace {

using google::protobuf::EnumValueDescriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

std::string JsonNameOf(const EnumValueDescriptor& value) {
  // The prefix is the enum's name with an underscore after each of its words.
  const std::string& type = value.type()->name();
  const auto word_count = std::count_if(type.begin(), type.end(), absl::ascii_isupper);
  return absl::AsciiStrToLower(value.name().substr(type.size() + static_cast<size_t>(word_count)));
}

Status ReadEnumField(JsonReader* json, const FieldDescriptor& field, Message* out) {
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  std::vector<std::string> names;
  for (int i = 0; i < field.enum_type()->value_count(); ++i) {
    const EnumValueDescriptor* const value = field.enum_type()->value(i);
    if (names.emplace_back(JsonNameOf(*value)) != text) continue;
    out->GetReflection()->SetEnum(out, &field, value);
    return OkStatus();
  }
  return json->ValidationError(
      fmt::format("{} is not one of {}", text.substr(0, 64), fmt::join(names, ", ")));
}

// Reflection exposes a map as a list of messages with the fields `key` and `value`.
Status ReadMapField(JsonReader* json, const FieldDescriptor& field, Message* out) {
  const Reflection& reflection = *out->GetReflection();
  reflection.ClearField(out, &field);
  return json->ReadObject([&](std::string_view key) -> Status {
    // All maps are keyed by the name of a vector field.
    if (static_cast<size_t>(reflection.FieldSize(*out, &field)) == kVectorFieldsMax) {
      return json->Error(fmt::format("more than {} vector fields", kVectorFieldsMax));
    }
    Message* const entry = reflection.AddMessage(out, &field);
    entry->GetReflection()->SetString(entry, field.message_type()->map_key(), std::string(key));
    return ReadMessage(
        json, entry->GetReflection()->MutableMessage(entry, field.message_type()->map_value()));
  });
}

Status ReadIntegerField(JsonReader* json, const FieldDescriptor& field, Message* out) {
  const SettingRange range = JsonRangeOf(field);
  uint64_t value = 0;
  VECTRON_RETURN_IF_ERROR(
      ReadUint64(json, static_cast<uint64_t>(range.min), static_cast<uint64_t>(range.max), &value));
  SetSetting(field, value, out);
  return OkStatus();
}

template <typename Real>
Status ReadRealField(JsonReader* json, Status (JsonReader::*read)(Real*),
                     const FieldDescriptor& field, Message* out) {
  Real value = 0;
  VECTRON_RETURN_IF_ERROR((json->*read)(&value));
  SetSetting(field, value, out);
  const SettingRange range = JsonRangeOf(field);
  if (value >= range.min && value <= range.max) return OkStatus();
  return json->ValidationError(
      value < range.min ? fmt::format("must be at least {}", static_cast<Real>(range.min))
                        : fmt::format("must be at most {}", static_cast<Real>(range.max)));
}

Status ReadFieldValue(JsonReader* json, const FieldDescriptor& field, Message* out) {
  if (field.is_map()) return ReadMapField(json, field, out);
  const Reflection& reflection = *out->GetReflection();
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL: {
      bool value = false;
      VECTRON_RETURN_IF_ERROR(json->ReadBool(&value));
      reflection.SetBool(out, &field, value != SettingOptionsOf(field).is_negated_in_json());
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_UINT32:
    case FieldDescriptor::CPPTYPE_UINT64:
      return ReadIntegerField(json, field, out);
    case FieldDescriptor::CPPTYPE_FLOAT:
      return ReadRealField(json, &JsonReader::ReadFloat, field, out);
    case FieldDescriptor::CPPTYPE_DOUBLE:
      return ReadRealField(json, &JsonReader::ReadDouble, field, out);
    case FieldDescriptor::CPPTYPE_STRING: {
      std::string value;
      VECTRON_RETURN_IF_ERROR(json->ReadString(&value));
      reflection.SetString(out, &field, std::move(value));
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_ENUM:
      return ReadEnumField(json, field, out);
    default:
      VECTRON_CHECK(field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE);
      return ReadMessage(json, reflection.MutableMessage(out, &field));
  }
}

void WriteMapField(const Message& message, const FieldDescriptor& field, JsonWriter* json) {
  const Reflection& reflection = *message.GetReflection();
  std::map<std::string, const Message*> sorted;
  for (int i = 0; i < reflection.FieldSize(message, &field); ++i) {
    const Message& entry = reflection.GetRepeatedMessage(message, &field, i);
    sorted[entry.GetReflection()->GetString(entry, field.message_type()->map_key())] =
        &entry.GetReflection()->GetMessage(entry, field.message_type()->map_value());
  }
  json->Begin('{');
  for (const auto& [key, value] : sorted) WriteMessage(*value, &json->Key(key));
  json->End('}');
}

void WriteFieldValue(const Message& message, const FieldDescriptor& field, JsonWriter* json) {
  if (field.is_map()) return WriteMapField(message, field, json);
  const Reflection& reflection = *message.GetReflection();
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      json->Value(reflection.GetBool(message, &field) !=
                  SettingOptionsOf(field).is_negated_in_json());
      break;
    case FieldDescriptor::CPPTYPE_UINT32:
      json->Value(reflection.GetUInt32(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_FLOAT:
      json->Value(reflection.GetFloat(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_UINT64:
      json->Value(reflection.GetUInt64(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_DOUBLE:
      json->Value(reflection.GetDouble(message, &field));
      break;
    case FieldDescriptor::CPPTYPE_STRING:
      json->Value(std::string_view(reflection.GetString(message, &field)));
      break;
    case FieldDescriptor::CPPTYPE_ENUM:
      json->Value(std::string_view(JsonNameOf(*reflection.GetEnum(message, &field))));
      break;
    default:
      VECTRON_CHECK(field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE);
      WriteMessage(reflection.GetMessage(message, &field), json);
  }
}

}  // namespace

Status ReadMessageField(JsonReader* json, std::string_view key, Message* out,
                        std::string_view prefix) {
  const google::protobuf::Descriptor& type = *out->GetDescriptor();
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const std::string_view path = JsonPathOf(field);
    if (path.empty() || !path.starts_with(prefix)) continue;
    const size_t dot = path.find('.', prefix.size());
    if (path.substr(0, dot).substr(prefix.size()) != key) continue;
    if (json->TryReadNull()) return OkStatus();
    if (dot == std::string_view::npos) return ReadFieldValue(json, field, out);
    return json->ReadObject([&](std::string_view member) {
      return ReadMessageField(json, member, out, path.substr(0, dot + 1));
    });
  }
  return json->UnknownField(key);
}

Status ReadMessage(JsonReader* json, Message* out) {
  return json->ReadObject([&](std::string_view key) { return ReadMessageField(json, key, out); });
}

void WriteMessageFields(const Message& message, JsonWriter* json) {
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    const std::string_view key = JsonPathOf(*field);
    if (!key.empty()) WriteFieldValue(message, *field, &json->Key(key));
  }
}

void WriteMessage(const Message& message, JsonWriter* json) {
  WriteMessageFields(message, &json->Begin('{'));
  json->End('}');
}

}  // namespace vectron::api::rest
