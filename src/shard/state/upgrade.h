#pragma once

#include <string>

#include "base/error.h"
#include "shard/store/store.h"

namespace vectron::shard {

// Converts the state in `dir`, whose store is `store`, if version 1.0 wrote it. Version 1.0 cannot
// open it afterwards. A conversion that a crash interrupts is repeated.
//
// The records and vectors stay as they are, and the points get numbers. The checkpoints of dense
// indexes are kept, so their graphs need not be built again. All postings are built once, in the
// background.
Status UpgradeFromVersion1(const Store& store, const std::string& dir);

}  // namespace vectron::shard
