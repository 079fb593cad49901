#pragma once

#include "api/qdrant_grpc/fields.h"
#include "gateway/query/query_tree.h"

namespace vectron::api::qdrant_grpc {

// Converts a Qdrant scoring formula, including the default values of its variables. Returns
// UNSUPPORTED if the formula uses acosh, max or min. Other errors: INVALID_ARGUMENT and
// LIMIT_EXCEEDED.
Status ConvertFormula(const pb::Formula& in, gateway::FormulaQuery* out);

}  // namespace vectron::api::qdrant_grpc
