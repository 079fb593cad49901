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

// Lists the SST files in `dir` that cannot be opened, or returns "" if there are none. Call it when
// a database fails to open: RocksDB's own error blames the MANIFEST even if an SST file is corrupt.
std::string DescribeUnreadableTables(const std::string& dir, rocksdb::Env* env);

}  // namespace vectron::storage
