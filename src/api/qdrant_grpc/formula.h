#pragma once

#include "api/qdrant_grpc/fields.h"
#include "gateway/query/query_tree.h"

namespace vectron::api::qdrant_grpc {

// Converts a score formula and its default values to the gateway's type. Errors: INVALID_ARGUMENT,
// LIMIT_EXCEEDED, and UNSUPPORTED for acosh, max and min.
Status ConvertFormula(const pb::Formula& in, gateway::FormulaQuery* out);

}  // namespace vectron::api::qdrant_grpc
