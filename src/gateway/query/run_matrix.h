#pragma once

#include <string>
#include <vector>

#include "gateway/gateway.h"

namespace vectron::gateway {

struct Matrix {
  std::vector<PointId> ids;                        // in order
  std::vector<std::vector<ScoredRecord>> nearest;  // to each of them, without itself
  SessionToken token;
};

// Errors as Gateway::Query. `gateway` outlives it.
void RunMatrix(Gateway* gateway, const std::string& collection, const MatrixQuery& request,
               RequestOptions options, Callback<Matrix> done);

}  // namespace vectron::gateway
