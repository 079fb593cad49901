#include "api/rest/qdrant_json/message_json.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "base/check.h"
#include "model/collection.h"

namespace vectron::api::rest {
namespace {

using google::protobuf::EnumValueDescriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

constexpr int kFirstHiddenFieldNumber = 100;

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
      json->Value(reflection.GetBool(message, &field));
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

Status ReadMessageField(JsonReader* json, std::string_view key, Message* out) {
  const FieldDescriptor* const field = out->GetDescriptor()->FindFieldByName(std::string(key));
  if (field == nullptr || field->number() >= kFirstHiddenFieldNumber) {
    return json->UnknownField(key);
  }
  if (json->TryReadNull()) return OkStatus();
  if (field->is_map()) return ReadMapField(json, *field, out);
  const Reflection& reflection = *out->GetReflection();
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL: {
      bool value = false;
      VECTRON_RETURN_IF_ERROR(json->ReadBool(&value));
      reflection.SetBool(out, field, value);
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_UINT64: {
      uint64_t value = 0;
      VECTRON_RETURN_IF_ERROR(json->ReadUint(&value));
      reflection.SetUInt64(out, field, value);
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_DOUBLE: {
      double value = 0;
      VECTRON_RETURN_IF_ERROR(json->ReadDouble(&value));
      reflection.SetDouble(out, field, value);
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_STRING: {
      std::string value;
      VECTRON_RETURN_IF_ERROR(json->ReadString(&value));
      reflection.SetString(out, field, std::move(value));
      return OkStatus();
    }
    case FieldDescriptor::CPPTYPE_ENUM:
      return ReadEnumField(json, *field, out);
    default:
      VECTRON_CHECK(field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE);
      return ReadMessage(json, reflection.MutableMessage(out, field));
  }
}

Status ReadMessage(JsonReader* json, Message* out) {
  return json->ReadObject([&](std::string_view key) { return ReadMessageField(json, key, out); });
}

void WriteMessageFields(const Message& message, JsonWriter* json) {
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->number() >= kFirstHiddenFieldNumber) continue;
    WriteFieldValue(message, *field, &json->Key(field->name()));
  }
}

void WriteMessage(const Message& message, JsonWriter* json) {
  WriteMessageFields(message, &json->Begin('{'));
  json->End('}');
}

}  // namespace vectron::api::rest
