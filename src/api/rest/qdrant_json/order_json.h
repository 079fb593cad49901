#pragma once

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/data_ops.h"

namespace vectron::api::rest {

// Reads "order_by": either a payload path, or an object with the members "key" (the path),
// "direction" ("asc" or "desc") and "start_from" (a number or a date string).
Status ReadOrderBy(JsonReader* json, OrderBy* order);

}  // namespace vectron::api::rest
