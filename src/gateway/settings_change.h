#pragma once

#include <functional>
#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Updates a collection's settings with a read-modify-write loop. `modify` edits the current
// settings, and is called again if another update changed them first. Some settings are immutable
// (see cluster::ChangeSettings). `done` receives the new version of the cluster metadata, or an
// error: for example the error that `modify` returned, or COLLECTION_NOT_FOUND. `gateway` must stay
// alive until `done` is called. See cluster::ChangeSettings for `is_forced`.
void ChangeSettings(Gateway* gateway, std::string collection,
                    std::function<Status(cluster::CollectionSettings*)> modify, Deadline deadline,
                    Callback<uint64_t> done, bool is_forced = false);

}  // namespace vectron::gateway
