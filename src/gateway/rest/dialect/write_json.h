#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/limits.h"
#include "gateway/batch_write.h"
#include "gateway/rest/dialect/json_reader.h"

// Parsers for the bodies of write requests. The gateway checks everything that depends on the
// collection's settings, such as dimensions, vector names and payload limits.

namespace vectron::gateway::rest {

// Parses one write from the next JSON object.
using WriteParser = StatusOr<WriteRequest> (*)(JsonReader* json, const Limits& limits);

// {"points":[{"id","vector","payload"} ...]} or {"batch":{"ids","vectors","payloads"}}, with
// "update_mode" and "update_filter".
StatusOr<WriteRequest> ReadUpsert(JsonReader* json, const Limits& limits);
// {"points":[{"id","vector"} ...]}, with "update_filter".
StatusOr<WriteRequest> ReadUpdateVectors(JsonReader* json, const Limits& limits);
// This and the following writes select their points with {"points":[ids]} or {"filter":...}.
StatusOr<WriteRequest> ReadDelete(JsonReader* json, const Limits& limits);
// Also reads "vector":[names].
StatusOr<WriteRequest> ReadDeleteVectors(JsonReader* json, const Limits& limits);
// Also reads "payload":{...}. The optional "key":"a.b" is the path at which to set it.
StatusOr<WriteRequest> ReadSetPayload(JsonReader* json, const Limits& limits);
StatusOr<WriteRequest> ReadOverwritePayload(JsonReader* json, const Limits& limits);
// Also reads "keys":["a","b.c" ...].
StatusOr<WriteRequest> ReadDeletePayload(JsonReader* json, const Limits& limits);
StatusOr<WriteRequest> ReadClearPayload(JsonReader* json, const Limits& limits);

// Parses a body that contains a single write.
StatusOr<WriteRequest> ParseWrite(std::string_view body, WriteParser read, const Limits& limits);
// Parses {"operations":[{"upsert":{...}},{"delete":{...}} ...]}. Each operation has the same format
// as the body of its own route.
StatusOr<std::vector<WriteRequest>> ParseOperations(std::string_view body, const Limits& limits);

}  // namespace vectron::gateway::rest
