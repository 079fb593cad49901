#pragma once

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/data_ops.h"

namespace vectron::api::rest {

// Reads "key" or {"key","direction":"asc"|"desc","start_from"}. "start_from" is a number or a date
// string.
Status ReadOrderBy(JsonReader* json, OrderBy* order);

}  // namespace vectron::api::rest
