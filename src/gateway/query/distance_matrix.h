#pragma once

#include <absl/functional/any_invocable.h>

#include <functional>
#include <string>

#include "gateway/data_gateway.h"
#include "model/limits.h"

namespace vectron::gateway {

// Runs a task on a compute thread, after the tasks of other requests that are waiting for one.
using Reschedule = std::function<void(absl::AnyInvocable<void()>)>;

// Samples random points of `collection` and finds each one's nearest neighbors within the sample.
// Fails with the same errors as DataGateway::Query. `gateway` must stay alive until `done` is
// called.
void ComputeDistanceMatrix(DataGateway* gateway, const Limits& limits, Reschedule reschedule,
                           const std::string& collection, const MatrixQuery& request,
                           RequestOptions options, Callback<DistanceMatrixResult> done);

}  // namespace vectron::gateway
