#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/error.h"
#include "common/payload/index.h"
#include "common/payload/json_writer.h"

namespace vectron::gateway::rest {

struct FieldIndexRequest {
  std::string field;
  PayloadIndex index;
};

// Parses the body of PUT /collections/{name}/index: {"field_name":"a.b","field_schema":"keyword"}.
// The schema may also be an object with options, such as {"type":"integer","range":false}. Does not
// check that the options are valid for the type.
StatusOr<FieldIndexRequest> ParseCreateFieldIndex(std::string_view body);

// Writes one member of "payload_schema": {"data_type":"integer","params":{...},"points":0}.
// "params" is omitted if no option was set. `indexed_count` is the number of points in the index.
void WritePayloadIndex(const PayloadIndex& index, uint64_t indexed_count, JsonWriter* json);

}  // namespace vectron::gateway::rest
