#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/error.h"
#include "model/payload/json_writer.h"
#include "qdrant/json_with_int.pb.h"

// Conversions between Qdrant's Value messages and JSON text. Vectron stores payloads as JSON text.

namespace vectron::api::qdrant_grpc {

namespace pb = ::qdrant;

using ValueMap = google::protobuf::Map<std::string, pb::Value>;

// Writes `value` as JSON. A double is written with a fraction or an exponent, so that it is read
// back as a double. Returns INVALID_ARGUMENT for NaN and infinity. Also fails if the request
// exceeds its memory limit (see gateway::ChargeDecodedBytes).
Status WriteValue(const pb::Value& value, JsonWriter* json);
// Writes `members` as a JSON object. Returns the same errors as WriteValue.
Status WriteValueMap(const ValueMap& members, JsonWriter* json);
StatusOr<std::string> ToJsonObject(const ValueMap& members);

// Parses a JSON object into `out` and returns the number of values, including nested ones. An
// integer that does not fit in int64 becomes a double. If a key is repeated, its last value wins.
StatusOr<size_t> ParseValueMap(std::string_view object, ValueMap* out);

}  // namespace vectron::api::qdrant_grpc
