#pragma once

#include <string>

#include "gateway/data_gateway.h"

namespace vectron::gateway {

// Prepares `options` for the steps of a write. A client that has given up would never learn that
// its write has stopped halfway, so the steps ignore `cancelled`, and with `step_timeout` also the
// deadline.
void DetachFromClient(RequestOptions* options);

// Applies `op` to the points that match `filter`, ignoring the ids in `op`. `filter` must not be
// empty; pass MatchAll() to write to every point. `gateway` must outlive the write.
//
// The points are written in batches, so that no Raft log entry is larger than a client request may
// be. A point that is modified concurrently is skipped if it no longer matches.
//
// The write goes on if its client gives up, see DetachFromClient.
//
// If the write fails after changing some points, `done` receives a result whose status is a
// PartialWriteError. The result says how many points changed, but not which.
void WriteByFilter(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                   RequestOptions options, Callback<MergedWriteResult> done);

}  // namespace vectron::gateway
