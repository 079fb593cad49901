#pragma once

#include <string>

namespace rocksdb {
class Env;
}  // namespace rocksdb

namespace vectron::storage {

struct StoredFile;

// Reads a file that failed its checksum and describes the location of the corruption for an error
// message, such as "in the value at offset 4711".
std::string DescribeCorruption(const StoredFile& file, rocksdb::Env* env);

// Lists the tables in `dir` that cannot be opened, or returns "" if there are none. Used when a
// database fails to open, because RocksDB reports any corrupt table as a manifest error.
std::string DescribeUnreadableTables(const std::string& dir, rocksdb::Env* env);

}  // namespace vectron::storage
