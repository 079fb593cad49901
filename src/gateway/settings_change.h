#pragma once

#include <functional>
#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

// Updates a collection's settings with a read-modify-write loop. `modify` edits the current
// settings and is called again after a concurrent change. If it returns an error, the update fails
// with that error. Some settings cannot change (see cluster::ChangeSettings). Fails with
// COLLECTION_NOT_FOUND if there is no such collection. `gateway` must outlive the call.
void ChangeSettings(Gateway* gateway, std::string collection,
                    std::function<Status(cluster::CollectionSettings*)> modify, Deadline deadline,
                    Callback<uint64_t> done);

}  // namespace vectron::gateway
