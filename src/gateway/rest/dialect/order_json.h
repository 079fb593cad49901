#pragma once

#include "common/data_ops.h"
#include "common/error.h"
#include "gateway/rest/dialect/json_reader.h"

namespace vectron::gateway::rest {

// Reads "key" or {"key","direction":"asc"|"desc","start_from"}. "start_from" is a number or a date
// string.
Status ReadOrderBy(JsonReader* json, OrderBy* order);

}  // namespace vectron::gateway::rest
