#pragma once

#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Applies `op` to the points that match `filter`, ignoring the ids in `op`. `filter` must not be
// empty (see MatchAll). The points are written in pages, so no log entry exceeds the size of a
// client request. A point that is modified concurrently is skipped if it no longer matches. If the
// write fails after changing points, the report has a PartialWriteError and no id lists. `gateway`
// must outlive the write.
void WriteByFilter(Gateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                   RequestOptions options, Callback<WriteReport> done);

}  // namespace vectron::gateway
