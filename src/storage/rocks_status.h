#pragma once

#include <string_view>

#include "base/error.h"

namespace rocksdb {
class Status;
}

namespace vectron::storage {

// Converts a RocksDB status to a Status. `dir`, the database's directory, is included in the error
// message. RocksDB's NotFound becomes an INTERNAL error, so callers that expect a missing key must
// check IsNotFound() first.
Status FromRocksStatus(const rocksdb::Status& status, std::string_view dir);

}  // namespace vectron::storage
