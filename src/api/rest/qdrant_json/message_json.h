#pragma once

#include <google/protobuf/message.h>

#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/payload/json_writer.h"

// Converts the settings in proto/vectron/model to and from JSON. Protobuf's own JSON mapping would
// write 64-bit integers as strings, and its errors do not say where they occurred.
//
// A field's key is its name, unless its options give it a path (proto/vectron/model/options.proto).
// An enum value is its name in lower case, without the prefix that names the enum: MEMORY_COLD is
// "cold". Fields numbered 100 and up are neither read nor written. The supported field types are
// bool, unsigned integers, float, double, string, enums, messages and maps from strings to
// messages.

namespace vectron::api::rest {

// Reads the value of the member `key` into the field whose path is `prefix` followed by `key`, or
// into the fields below that path. `prefix` is empty or ends with a dot. Null changes nothing, an
// object is merged into a message, and a map is replaced. Returns INVALID_ARGUMENT for an unknown
// key, a value of the wrong type or a number outside the field's range.
Status ReadMessageField(JsonReader* json, std::string_view key, google::protobuf::Message* out,
                        std::string_view prefix = {});

// Reads an object with ReadMessageField.
Status ReadMessage(JsonReader* json, google::protobuf::Message* out);

// Writes a member for each field that is set, without the enclosing braces. Requires that no field
// has a path of several keys.
void WriteMessageFields(const google::protobuf::Message& message, JsonWriter* json);
void WriteMessage(const google::protobuf::Message& message, JsonWriter* json);

}  // namespace vectron::api::rest
