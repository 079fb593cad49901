#pragma once

#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Writes to the points that pass `filter` (as in SearchQuery, and not ""), whatever `op` has for
// ids: page by page, so that no log entry is larger than what a client may ask for. A point that is
// written meanwhile, and may not pass any more, is left out. If it fails after changing points,
// the report has a PartialWriteError and no id lists. `gateway` outlives the write.
void WriteByFilter(Gateway* gateway, std::string collection, WriteOp op, std::string filter,
                   RequestOptions options, Callback<WriteReport> done);

}  // namespace vectron::gateway
