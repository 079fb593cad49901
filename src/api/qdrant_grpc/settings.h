#pragma once

#include <string>
#include <string_view>

#include "api/qdrant_grpc/value.h"
#include "base/error.h"

// Translates collection and payload index settings between Qdrant's protobuf messages and its REST
// JSON, so that the code that interprets the settings exists only once, in api/rest/qdrant_json.
// With a few exceptions, the two formats have the same field names and structure. The translation
// therefore uses protobuf reflection, and a new REST setting needs no code here. Requests that read
// or write points are not translated this way, because reflection is too slow for them.

namespace vectron::api::qdrant_grpc {

// Writes `message` as REST JSON. Omits `collection_name` and `timeout`, which REST takes from the
// URL. Returns INVALID_ARGUMENT for an unknown enum value, or any error from WriteValue (value.h).
Status WriteSettings(const google::protobuf::Message& message, JsonWriter* json);
StatusOr<std::string> ToSettingsJson(const google::protobuf::Message& message);

// Fills `out` from a JSON object. Skips JSON keys that have no matching field in `out`.
Status FillMessageFromJson(std::string_view object, google::protobuf::Message* out);

}  // namespace vectron::api::qdrant_grpc
