#pragma once

#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Errors as Gateway::Query. `gateway` outlives it.
void RunMatrix(Gateway* gateway, const std::string& collection, const MatrixQuery& request,
               RequestOptions options, Callback<Matrix> done);

}  // namespace vectron::gateway
