#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Parsers for RocksDB's files, for the cases in which RocksDB refuses to read them.
// They support what database_options.cc configures, and accept any input.

namespace vectron::storage {

// The header of a record in a blob file (db/blob/blob_log_format.h). The key and value follow it.
struct BlobRecordHeader {
  static constexpr size_t kBytes = 32;
  uint64_t key_bytes = 0;
  uint64_t value_bytes = 0;
  uint32_t crc = 0;

  // Returns nullopt unless `bytes` starts with a header that passes its checksum.
  static std::optional<BlobRecordHeader> Parse(std::string_view bytes);
  bool Matches(std::string_view key_and_value) const;
};

// Where a value is in a blob file (db/blob/blob_index.h).
struct BlobIndex {
  uint64_t file_number = 0;
  uint64_t offset = 0;
  uint64_t size_bytes = 0;
  bool is_compressed = false;

  static std::optional<BlobIndex> Parse(std::string_view bytes);
};

// Decompresses a block or a blob. Returns nullopt if it is malformed.
std::optional<std::string> Decompress(std::string_view bytes);

struct TableEntry {
  // The values are those of ValueType in db/dbformat.h.
  enum class Kind : uint8_t { kDeletion = 0, kValue = 1, kRangeDeletion = 15, kBlobIndex = 17 };

  std::string key;
  uint64_t sequence = 0;
  Kind kind = Kind::kValue;
  std::string value;  // For a range deletion, the end of the range.
};

struct TableContents {
  std::vector<TableEntry> entries;  // In file order, so the newest entry of a key comes first.
  std::string family_name;          // Empty if the table's properties are lost.
};

// Returns the contents of the blocks of a table file that pass their checksums. Finds the blocks by
// their trailers, so it needs neither the file's footer nor its index.
TableContents ScanTable(std::string_view file);

// Returns the offset of the first damaged record of a manifest (db/log_format.h), if a power loss
// explains the damage: the record is among the last, and one of its sectors was never written.
std::optional<size_t> FindTornRecord(std::string_view manifest);

}  // namespace vectron::storage
