#pragma once

#include <string>

#include "gateway/data_gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// Samples random points of `collection` and finds each one's nearest neighbors within the sample.
// Fails with the same errors as DataGateway::Query. `gateway` must stay alive until `done` is
// called.
void ComputeDistanceMatrix(DataGateway* gateway, const Limits& limits,
                           const std::string& collection, const MatrixQuery& request,
                           RequestOptions options, Callback<DistanceMatrixResult> done);

}  // namespace vectron::gateway
