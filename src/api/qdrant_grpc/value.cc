#include "api/qdrant_grpc/value.h"

#include <absl/strings/charconv.h>

#include <algorithm>
#include <charconv>
#include <cmath>

#include "base/json_object.h"
#include "base/json_scanner.h"
#include "gateway/decode_budget.h"
#include "model/limits.h"

namespace vectron::api::qdrant_grpc {
namespace {

// Counts the bytes that JSON escaping adds to `text` against the request's memory limit. An escaped
// control character takes six bytes instead of one.
Status ChargeEscapes(std::string_view text) {
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < 0x20; };
  return gateway::ChargeDecodedBytes(5 * std::count_if(text.begin(), text.end(), is_control));
}

Status WriteDouble(double value, JsonWriter* json) {
  if (!std::isfinite(value)) return InvalidArgument("a JSON number cannot be NaN or infinite");
  std::string text;
  AppendJsonNumber(value, &text);
  if (text.find_first_of(".eE") == std::string::npos) text += ".0";
  json->Raw(text);
  return OkStatus();
}

// Builds Value messages from JSON text. Each instance parses one text.
class ValueParser {
 public:
  explicit ValueParser(std::string_view text) : text_(text), scanner_(text, kDepthMax) {}

  Status ReadObject(size_t depth, ValueMap* out) {
    return ReadContainer('{', '}', depth, [&]() -> Status {
      std::string_view key;
      VECTRON_RETURN_IF_ERROR(scanner_.ConsumeString(&key));
      scanner_.SkipSpace();
      VECTRON_RETURN_IF_ERROR(scanner_.Consume(':', "':'"));
      return Read(depth + 1, &(*out)[UnescapeJsonString(key)]);
    });
  }

  size_t value_count() const { return value_count_; }

 private:
  // The maximum depth of a payload, plus a margin. The margin is needed because a collection's
  // user-defined metadata is nested inside the JSON object that describes the collection.
  static constexpr size_t kDepthMax = kPayloadDepthMax + 32;

  template <typename ReadItem>
  Status ReadContainer(char open, char close, size_t depth, const ReadItem& read_item) {
    if (depth >= kDepthMax) return scanner_.Error("nested too deeply");
    scanner_.SkipSpace();
    VECTRON_RETURN_IF_ERROR(scanner_.Consume(open, "an object or an array"));
    scanner_.SkipSpace();
    if (scanner_.TryConsume(close)) return OkStatus();
    do {
      scanner_.SkipSpace();
      VECTRON_RETURN_IF_ERROR(read_item());
      scanner_.SkipSpace();
    } while (scanner_.TryConsume(','));
    return scanner_.Consume(close, "',' or a closing bracket");
  }

  Status Read(size_t depth, pb::Value* out) {
    ++value_count_;
    out->Clear();
    scanner_.SkipSpace();
    const char first = scanner_.Peek();
    if (first == '{') return ReadObject(depth, out->mutable_struct_value()->mutable_fields());
    if (first == '[') {
      pb::ListValue* const list = out->mutable_list_value();
      return ReadContainer('[', ']', depth, [&] { return Read(depth + 1, list->add_values()); });
    }
    if (first == '"') {
      std::string_view raw;
      VECTRON_RETURN_IF_ERROR(scanner_.ConsumeString(&raw));
      out->set_string_value(UnescapeJsonString(raw));
      return OkStatus();
    }
    const char* const begin = text_.data() + scanner_.offset();
    VECTRON_RETURN_IF_ERROR(scanner_.SkipValue(depth));
    if (first == 'n') {
      out->set_null_value(pb::NULL_VALUE);
    } else if (first == 't' || first == 'f') {
      out->set_bool_value(first == 't');
    } else {
      SetNumber(begin, text_.data() + scanner_.offset(), out);
    }
    return OkStatus();
  }

  static void SetNumber(const char* begin, const char* end, pb::Value* out) {
    int64_t integer = 0;
    const auto [last, error] = std::from_chars(begin, end, integer);
    if (error == std::errc() && last == end) return out->set_integer_value(integer);
    double number = 0;
    absl::from_chars(begin, end, number);
    out->set_double_value(number);
  }

  const std::string_view text_;
  JsonScanner scanner_;
  size_t value_count_ = 0;
};

}  // namespace

// The recursion is bounded, because the protobuf parser has already limited the depth of `value`.
Status WriteValue(const pb::Value& value, JsonWriter* json) {
  switch (value.kind_case()) {
    case pb::Value::kStructValue:
      return WriteValueMap(value.struct_value().fields(), json);
    case pb::Value::kDoubleValue:
      return WriteDouble(value.double_value(), json);
    case pb::Value::kListValue:
      json->Begin('[');
      for (const pb::Value& element : value.list_value().values()) {
        VECTRON_RETURN_IF_ERROR(WriteValue(element, json));
      }
      json->End(']');
      break;
    case pb::Value::kStringValue:
      VECTRON_RETURN_IF_ERROR(ChargeEscapes(value.string_value()));
      json->Value(std::string_view(value.string_value()));
      break;
    case pb::Value::kIntegerValue:
      json->Value(value.integer_value());
      break;
    case pb::Value::kBoolValue:
      json->Value(value.bool_value());
      break;
    case pb::Value::kNullValue:
    case pb::Value::KIND_NOT_SET:
      json->Null();
      break;
  }
  return OkStatus();
}

Status WriteValueMap(const ValueMap& members, JsonWriter* json) {
  json->Begin('{');
  for (const auto& member : members) {
    VECTRON_RETURN_IF_ERROR(ChargeEscapes(member.first));
    VECTRON_RETURN_IF_ERROR(WriteValue(member.second, &json->Key(member.first)));
  }
  json->End('}');
  return OkStatus();
}

StatusOr<std::string> ToJsonObject(const ValueMap& members) {
  std::string text;
  JsonWriter json(&text);
  VECTRON_RETURN_IF_ERROR(WriteValueMap(members, &json));
  return text;
}

StatusOr<size_t> ParseValueMap(std::string_view object, ValueMap* out) {
  ValueParser parser(object);
  VECTRON_RETURN_IF_ERROR(parser.ReadObject(0, out));
  return parser.value_count();
}

}  // namespace vectron::api::qdrant_grpc
