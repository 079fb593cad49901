#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"
#include "model/data_ops.h"

// Parser for the vector inputs of queries.

namespace vectron::api::rest {

// Reads an array of numbers, a vector object (see VectorObjectParser), or the id of a point whose
// vector is to be used.
Status ReadVectorInput(JsonReader* json, gateway::VectorInput* input);

}  // namespace vectron::api::rest
