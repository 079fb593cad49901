#pragma once

#include <string>

#include "gateway/data_gateway.h"

// An update that lists ids for several tenants changes each id in those tenants that have it, and
// fails only if none has. A shard knows only its own points, so the gateway looks them up first.

namespace vectron::gateway {

// Returns whether `op` or one of its steps is such an update. `tenants` are those of the request.
bool MustLocatePoints(const WriteOp& op, const Tenants& tenants);

// Qualifies the ids with the tenants that have them, and then calls DataGateway::Write.
void LocatePointsAndWrite(DataGateway* gateway, std::string collection, WriteOp op,
                          RequestOptions options, Callback<MergedWriteResult> done);

}  // namespace vectron::gateway
