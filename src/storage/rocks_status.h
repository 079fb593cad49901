#pragma once

#include <string_view>

#include "base/error.h"

namespace rocksdb {
class Status;
}

namespace vectron::storage {

// Converts a RocksDB status to a Status. `dir` identifies the database in the message. NotFound has
// no equivalent, so callers must check for it first.
Status FromRocksStatus(const rocksdb::Status& status, std::string_view dir);

}  // namespace vectron::storage
