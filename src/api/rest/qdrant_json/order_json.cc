#include "api/rest/qdrant_json/order_json.h"

#include <charconv>
#include <string>

#include "api/rest/qdrant_json/fields.h"
#include "model/payload/datetime.h"

namespace vectron::api::rest {
namespace {

Status ReadStartFrom(JsonReader* json, std::optional<OrderValue>* start) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() == JsonReader::Kind::kString) {
    std::string text;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
    const std::optional<int64_t> time = ParseTimeUs(text);
    if (!time.has_value()) {
      return json->Error("expected a number, or a date such as 2023-02-08T10:49:00Z");
    }
    *start = *time;
    return OkStatus();
  }
  if (json->Peek() != JsonReader::Kind::kNumber) return json->Error("expected a number or a date");
  std::string_view text;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&text));
  const char* const end = text.data() + text.size();
  const auto read_as = [&](auto number) {
    const auto read = std::from_chars(text.data(), end, number);
    *start = number;
    return read.ec == std::errc() && read.ptr == end;
  };
  if (read_as(int64_t{0}) || read_as(uint64_t{0}) || read_as(0.0)) return OkStatus();
  return json->Error("the number is out of range");
}

Status ReadDirection(JsonReader* json, bool* is_descending) {
  if (json->TryReadNull()) return OkStatus();
  std::string direction;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&direction));
  *is_descending = direction == "desc";
  return *is_descending || direction == "asc" ? OkStatus() : json->Error("expected asc or desc");
}

}  // namespace

Status ReadOrderBy(JsonReader* json, OrderBy* order) {
  if (json->Peek() == JsonReader::Kind::kString) return ReadPayloadPath(json, &order->path);
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "key") return ReadPayloadPath(json, &order->path);
    if (key == "direction") return ReadDirection(json, &order->is_descending);
    if (key == "start_from") return ReadStartFrom(json, &order->start_from);
    return json->UnknownField(key);
  }));
  return order->path.steps.empty() ? json->Error("'key' is missing") : OkStatus();
}

}  // namespace vectron::api::rest
