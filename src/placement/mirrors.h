#pragma once

#include <string>

#include "base/error.h"
#include "placement/catalog.h"

// Keeps clients from changing what a standby mirrors (model/standby.h). They may still choose its
// numbers of shards and replicas. Both functions fail with READ_ONLY.

namespace vectron::placement {

// Checks that a client may give a collection this name. A standby that follows all collections has
// no others.
Status CheckMayAddCollection(const Catalog& catalog, const std::string& name);

// Checks a client's command by its effect.
Status CheckLeavesMirrorsAlone(const Catalog& before, const Catalog& after);

}  // namespace vectron::placement
