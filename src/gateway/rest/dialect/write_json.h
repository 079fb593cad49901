#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/limits.h"
#include "gateway/batch_write.h"
#include "gateway/rest/dialect/json_reader.h"

// Bodies of writes. What the settings of the collection decide (dimensions, names, limits of a
// payload) is checked by the gateway.

namespace vectron::gateway::rest {

// Reads one from an object that comes next.
using ReadWrite = StatusOr<WriteRequest> (*)(JsonReader* json, const Limits& limits);

// {"points":[{"id","vector","payload"} ...]} or {"batch":{"ids","vectors","payloads"}}, with
// "update_mode" and "update_filter".
StatusOr<WriteRequest> ReadUpsert(JsonReader* json, const Limits& limits);
// {"points":[{"id","vector"} ...]}, with "update_filter".
StatusOr<WriteRequest> ReadUpdateVectors(JsonReader* json, const Limits& limits);
// Here and below: {"points":[ids]} or {"filter":...} say which points.
StatusOr<WriteRequest> ReadDelete(JsonReader* json, const Limits& limits);
// And "vector":[names].
StatusOr<WriteRequest> ReadDeleteVectors(JsonReader* json, const Limits& limits);
// And "payload":{...}; "key":"a.b" says where in the points' payloads.
StatusOr<WriteRequest> ReadSetPayload(JsonReader* json, const Limits& limits);
StatusOr<WriteRequest> ReadOverwritePayload(JsonReader* json, const Limits& limits);
// And "keys":["a","b.c" ...].
StatusOr<WriteRequest> ReadDeletePayload(JsonReader* json, const Limits& limits);
StatusOr<WriteRequest> ReadClearPayload(JsonReader* json, const Limits& limits);

// A body that is one write.
StatusOr<WriteRequest> ParseWrite(std::string_view body, ReadWrite read, const Limits& limits);
// {"operations":[{"upsert":{...}},{"delete":{...}} ...]}: each as its own route has it.
StatusOr<std::vector<WriteRequest>> ParseOperations(std::string_view body, const Limits& limits);

}  // namespace vectron::gateway::rest
