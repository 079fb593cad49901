#pragma once

#include <string>
#include <string_view>

#include "api/qdrant_grpc/value.h"
#include "base/error.h"

// Translates collection and payload index settings between Qdrant's messages and its REST format,
// so that only api/rest/qdrant_json interprets them. The two formats have the same field names
// and structure apart from a few rules, so this uses reflection, and a new REST setting needs no
// code here. Too slow for the data path.

namespace vectron::api::qdrant_grpc {

// Writes `message` as REST JSON. Omits `collection_name` and `timeout`, which REST takes from the
// URL. Errors: INVALID_ARGUMENT for an unknown enum value, and those of WriteValue.
Status WriteSettings(const google::protobuf::Message& message, JsonWriter* json);
StatusOr<std::string> ToSettingsJson(const google::protobuf::Message& message);

// Fills `out` from a JSON object. Skips the members for which the message has no matching field.
Status FillMessageFromJson(std::string_view object, google::protobuf::Message* out);

}  // namespace vectron::api::qdrant_grpc
