#pragma once

#include <memory>
#include <string>

namespace rocksdb {
class Logger;
}  // namespace rocksdb

namespace vectron::storage {

// Returns a logger that forwards RocksDB's warnings about the database in `dir` to our log. Without
// this logger, each database would write its own info log (the LOG file). If the disk is full, one
// write to that file fails, and Debian's build of RocksDB 7.8 aborts on the next write.
std::shared_ptr<rocksdb::Logger> MakeRocksLogger(const std::string& dir);

}  // namespace vectron::storage
