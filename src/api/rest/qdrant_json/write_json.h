#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/batch_write.h"
#include "model/data_ops.h"
#include "model/limits.h"

// Parsers for the bodies of write requests. The gateway checks everything that depends on the
// collection's settings, such as dimensions, vector field names and payload limits.

namespace vectron::api::rest {

inline constexpr std::string_view kKeyInOverwriteMessage =
    "'key' is not supported when overwriting payloads: the whole payload is replaced";

// Moves the paths that name a top-level key ("a", but not "a.b") from `op->paths` to `op->keys`.
void MoveTopLevelPathsToKeys(DeletePayloadKeys* op);

// Parses one write from the next JSON object.
using WriteParser = StatusOr<gateway::WriteRequest> (*)(JsonReader* json);

// Reads {"points":[{"id","vector","payload"} ...]} or {"batch":{"ids","vectors","payloads"}}, with
// optional "update_mode" and "update_filter".
StatusOr<gateway::WriteRequest> ReadUpsert(JsonReader* json);
// Reads {"points":[{"id","vector"} ...]}, with an optional "update_filter".
StatusOr<gateway::WriteRequest> ReadUpdateVectors(JsonReader* json);

// Each of the following Read functions expects a point selection: "points":[ids] or "filter":{...}.
StatusOr<gateway::WriteRequest> ReadDelete(JsonReader* json);
// Reads the point selection and "vector":[names].
StatusOr<gateway::WriteRequest> ReadDeleteVectors(JsonReader* json);
// Reads the point selection, "payload":{...} and an optional "key":"a.b". If "key" is given, the
// new values are set at that path in each point's payload instead of at the top level.
StatusOr<gateway::WriteRequest> ReadSetPayload(JsonReader* json);
StatusOr<gateway::WriteRequest> ReadOverwritePayload(JsonReader* json);
// Reads the point selection and "keys":["a","b.c" ...].
StatusOr<gateway::WriteRequest> ReadDeletePayload(JsonReader* json);
StatusOr<gateway::WriteRequest> ReadClearPayload(JsonReader* json);

// Parses a body that contains a single write.
StatusOr<gateway::WriteRequest> ParseWrite(std::string_view body, WriteParser read);
// Parses {"operations":[{"upsert":{...}},{"delete":{...}} ...]}. Each operation has the same format
// as the request body of the REST endpoint for that kind of write. "atomic" and
// "abort_on_failed_condition" are optional.
StatusOr<gateway::BatchRequest> ParseWriteBatch(std::string_view body, const Limits& limits);

}  // namespace vectron::api::rest
