#pragma once

#include <memory>
#include <string>

namespace rocksdb {
class Logger;
}  // namespace rocksdb

namespace vectron::storage {

// Returns a logger that forwards RocksDB's warnings about the database in `dir` to our log. Without
// it, each database would write its own log file, and Debian's build of RocksDB 7.8 aborts on the
// second write to that file when the disk is full.
std::shared_ptr<rocksdb::Logger> MakeRocksLogger(const std::string& dir);

}  // namespace vectron::storage
