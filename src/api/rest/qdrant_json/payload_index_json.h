#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/payload/index.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {

struct FieldIndexRequest {
  std::string field;
  PayloadIndex index;
};

// Parses the body of PUT /collections/{name}/index: {"field_name":"a.b","field_schema":"keyword"}.
// The schema may also be an object with options, such as {"type":"integer","range":false}. Does not
// check that the options are valid for the type.
StatusOr<FieldIndexRequest> ParseCreateFieldIndex(std::string_view body);
// Reads the value of its "field_schema".
Status ReadFieldSchema(JsonReader* json, PayloadIndex* index);

// Writes one member of "payload_schema": {"data_type":"integer","params":{...},"points":0}.
// "params" is omitted if no option was set. `indexed_count`, the number of points in the index, is
// written as "points".
void WritePayloadIndex(const PayloadIndex& index, uint64_t indexed_count, JsonWriter* json);

}  // namespace vectron::api::rest
