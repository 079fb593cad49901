#include "storage/file_format.h"

#include <lz4.h>
#include <rocksdb/compression_type.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/table_properties.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <iterator>
#include <utility>

namespace vectron::storage {
namespace {

// A block of a table (table/block_based/block_builder.cc) consists of entries, the offsets of its
// restart points, and their count. It is followed by its compression type and its checksum.
constexpr size_t kBlockTrailerBytes = 5;
// Far more than a block of entries has. Only index and filter blocks can be larger.
constexpr size_t kBlockBytesMax = 256 << 10;
constexpr uint64_t kValueBytesMax = 1 << 30;

template <typename T>
T LoadFixed(std::string_view bytes, size_t offset) {
  T value = 0;
  std::memcpy(&value, bytes.data() + offset, sizeof(value));
  return value;
}

bool ConsumeVarint(std::string_view* bytes, uint64_t* value) {
  *value = 0;
  for (int shift = 0; shift < 64 && !bytes->empty(); shift += 7) {
    const auto byte = static_cast<uint8_t>(bytes->front());
    bytes->remove_prefix(1);
    *value |= uint64_t{byte & 127u} << shift;
    if (byte < 128) return true;
  }
  return false;
}

// Returns the CRC-32C of `bytes`, masked as RocksDB stores it. The file checksum generator is
// RocksDB's only public CRC-32C API, and its result is big-endian.
uint32_t MaskedCrc(std::string_view bytes) {
  const auto generator = rocksdb::GetFileChecksumGenCrc32cFactory()->CreateFileChecksumGenerator(
      rocksdb::FileChecksumGenContext());
  generator->Update(bytes.data(), bytes.size());
  generator->Finalize();
  const uint32_t crc = std::byteswap(LoadFixed<uint32_t>(generator->GetChecksum(), 0));
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8u;
}

// Returns the offsets at which a block may end. Compression leaves the count of restart points
// visible, because LZ4 always stores the last five bytes as they are.
std::vector<size_t> FindPossibleBlockEnds(std::string_view file) {
  std::vector<size_t> ends;
  for (size_t end = 8; end + kBlockTrailerBytes <= file.size(); ++end) {
    const size_t restart_count = LoadFixed<uint32_t>(file, end - 4);
    if (restart_count == 0 || restart_count > UINT16_MAX) continue;
    const size_t restart_bytes = 4 * (restart_count + 1);
    if (file[end] == rocksdb::kLZ4Compression ||
        (file[end] == rocksdb::kNoCompression && restart_bytes <= end &&
         LoadFixed<uint32_t>(file, end - restart_bytes) == 0)) {
      ends.push_back(end);
    }
  }
  return ends;
}

bool IsIntactBlock(std::string_view file, size_t start, size_t end) {
  if (end <= start) return false;
  const auto hash = static_cast<uint32_t>(XXH3_64bits(file.data() + start, end - start));
  const uint32_t type = static_cast<uint8_t>(file[end]);
  return (hash ^ (type * 0x6b9083d9u)) == LoadFixed<uint32_t>(file, end + 1);
}

// Returns the keys and values, or nothing if the block has another layout, as an index block has.
std::vector<TableEntry> ParseBlock(std::string_view block) {
  if (block.size() < 4) return {};
  const size_t restart_bytes = 4 * (size_t{LoadFixed<uint32_t>(block, block.size() - 4)} + 1);
  if (restart_bytes > block.size()) return {};
  block.remove_suffix(restart_bytes);
  std::vector<TableEntry> entries;
  for (std::string key; !block.empty();) {
    uint64_t shared = 0;
    uint64_t unshared = 0;
    uint64_t value_bytes = 0;
    if (!ConsumeVarint(&block, &shared) || !ConsumeVarint(&block, &unshared) ||
        !ConsumeVarint(&block, &value_bytes) || shared > key.size() || unshared > block.size() ||
        value_bytes > block.size() - unshared) {
      return {};
    }
    key.resize(shared);
    key += block.substr(0, unshared);
    entries.push_back({.key = key, .value = std::string(block.substr(unshared, value_bytes))});
    block.remove_prefix(unshared + value_bytes);
  }
  return entries;
}

// Moves the kind and the sequence number out of the key. Returns false if it does not have them.
bool SplitInternalKey(TableEntry* entry) {
  if (entry->key.size() < 8) return false;
  const auto suffix = LoadFixed<uint64_t>(entry->key, entry->key.size() - 8);
  entry->key.resize(entry->key.size() - 8);
  entry->sequence = suffix >> 8;
  using Kind = TableEntry::Kind;
  const Kind kind = entry->kind = static_cast<Kind>(suffix & 255);
  return kind == Kind::kDeletion || kind == Kind::kValue || kind == Kind::kRangeDeletion ||
         kind == Kind::kBlobIndex;
}

void AddBlock(std::string_view block, TableContents* table) {
  std::vector<TableEntry> entries = ParseBlock(block);
  for (const TableEntry& entry : entries) {
    if (entry.key == rocksdb::TablePropertiesNames::kColumnFamilyName)
      table->family_name = entry.value;
  }
  for (TableEntry& entry : entries) {
    if (!SplitInternalKey(&entry)) return;
  }
  std::move(entries.begin(), entries.end(), std::back_inserter(table->entries));
}

}  // namespace

std::optional<BlobRecordHeader> BlobRecordHeader::Parse(std::string_view bytes) {
  // The fields are the key length, the value length, an expiration time, and two checksums.
  if (bytes.size() < kBytes) return std::nullopt;
  const BlobRecordHeader header{LoadFixed<uint64_t>(bytes, 0), LoadFixed<uint64_t>(bytes, 8),
                                LoadFixed<uint32_t>(bytes, 28)};
  if (header.key_bytes == 0 || std::max(header.key_bytes, header.value_bytes) > kValueBytesMax ||
      MaskedCrc(bytes.substr(0, 24)) != LoadFixed<uint32_t>(bytes, 24)) {
    return std::nullopt;
  }
  return header;
}

bool BlobRecordHeader::Matches(std::string_view key_and_value) const {
  return key_and_value.size() == key_bytes + value_bytes && MaskedCrc(key_and_value) == crc;
}

std::optional<BlobIndex> BlobIndex::Parse(std::string_view bytes) {
  BlobIndex index;
  uint64_t type = 0;
  if (!ConsumeVarint(&bytes, &type) || type != 1 || !ConsumeVarint(&bytes, &index.file_number) ||
      !ConsumeVarint(&bytes, &index.offset) || !ConsumeVarint(&bytes, &index.size_bytes) ||
      index.size_bytes > kValueBytesMax || bytes.size() != 1) {
    return std::nullopt;
  }
  index.is_compressed = bytes.front() != rocksdb::kNoCompression;
  return index;
}

std::optional<std::string> Decompress(std::string_view bytes) {
  uint64_t size_bytes = 0;
  if (!ConsumeVarint(&bytes, &size_bytes) || size_bytes > kValueBytesMax) return std::nullopt;
  std::string result(size_bytes, '\0');
  const int size = static_cast<int>(size_bytes);
  if (LZ4_decompress_safe(bytes.data(), result.data(), static_cast<int>(bytes.size()), size) !=
      size)
    return std::nullopt;
  return result;
}

TableContents ScanTable(std::string_view file) {
  TableContents table;
  const std::vector<size_t> ends = FindPossibleBlockEnds(file);
  size_t start = 0;
  for (auto next = ends.begin(); next != ends.end(); ++next) {
    const auto limit = std::upper_bound(next, ends.end(), start + kBlockBytesMax);
    const auto end =
        std::find_if(next, limit, [&](size_t at) { return IsIntactBlock(file, start, at); });
    if (end != limit) {
      const std::string_view block = file.substr(start, *end - start);
      const bool is_compressed = file[*end] == rocksdb::kLZ4Compression;
      AddBlock(is_compressed ? Decompress(block).value_or("") : std::string(block), &table);
      next = end;
    }
    // If no intact block begins at `start`, one may begin after the next possible end.
    start = *next + kBlockTrailerBytes;
  }
  return table;
}

std::optional<size_t> FindTornRecord(std::string_view manifest) {
  constexpr size_t kLogBlockBytes = 32 << 10;
  constexpr size_t kHeaderBytes = 7;  // The checksum, the length and the type.
  constexpr size_t kSectorBytes = 512;
  // An atomic flush writes a record for each family before it syncs.
  constexpr size_t kLaterBytesMax = 4 << 10;
  for (size_t start = 0; start + kHeaderBytes <= manifest.size();) {
    if (const size_t left = kLogBlockBytes - start % kLogBlockBytes; left < kHeaderBytes) {
      start += left;
      continue;
    }
    const size_t length = LoadFixed<uint16_t>(manifest, start + 4);
    const size_t end = std::min(start + kHeaderBytes + length, manifest.size());
    if (MaskedCrc(manifest.substr(start + 6, length + 1)) == LoadFixed<uint32_t>(manifest, start)) {
      start = end;
      continue;
    }
    if (manifest.size() - end > kLaterBytesMax) return std::nullopt;
    for (size_t at = start; at < end; at += kSectorBytes - at % kSectorBytes) {
      const std::string_view part = manifest.substr(at, kSectorBytes - at % kSectorBytes);
      if (part.find_first_not_of('\0') == std::string_view::npos) return start;
    }
    return std::nullopt;
  }
  return std::nullopt;
}

}  // namespace vectron::storage
