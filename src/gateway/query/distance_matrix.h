#pragma once

#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Computes a distance matrix over a random sample. Errors are as for Gateway::Query. `gateway` must
// outlive the call.
void RunMatrix(Gateway* gateway, const Limits& limits, const std::string& collection,
               const MatrixQuery& request, RequestOptions options, Callback<Matrix> done);

}  // namespace vectron::gateway
