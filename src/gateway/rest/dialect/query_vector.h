#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "gateway/query/query_tree.h"
#include "gateway/rest/dialect/json_reader.h"

// Parser for the vector inputs of queries.

namespace vectron::gateway::rest {

// Reads an array of numbers, a VectorObject, or the id of a point whose vector is to be used.
Status ReadVectorInput(JsonReader* json, VectorInput* input);

}  // namespace vectron::gateway::rest
