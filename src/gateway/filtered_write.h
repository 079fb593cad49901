#pragma once

#include <string>

#include "gateway/data_gateway.h"

namespace vectron::gateway {

// Applies `op` to the points that match `filter`, ignoring the ids in `op`. `filter` must not be
// empty; pass MatchAll() to write to every point. `gateway` must outlive the write.
//
// The points are written in batches, so that no Raft log entry is larger than a client request may
// be. A point that is modified concurrently is skipped if it no longer matches.
//
// If the write fails after changing some points, `done` receives a result whose status is a
// PartialWriteError. The result says how many points changed, but not which.
void WriteByFilter(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                   RequestOptions options, Callback<MergedWriteResult> done);

}  // namespace vectron::gateway
