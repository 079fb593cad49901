#include "storage/file_corruption.h"

#include <fmt/format.h>
#include <rocksdb/env.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_reader.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <string_view>
#include <vector>

#include "storage/database.h"

namespace vectron::storage {
namespace {

// A RocksDB blob file (see db/blob/blob_log_format.h) consists of a header, records and a footer. A
// record holds the key length, the value length, an expiration time, a checksum of these fields, a
// checksum of the key and value, and then the key and value. Integers are little-endian.
constexpr uint64_t kBlobFileHeaderBytes = 30;
constexpr uint64_t kBlobFileFooterBytes = 32;
constexpr uint64_t kBlobRecordHeaderBytes = 32;
constexpr uint64_t kBlobRecordChecksummedBytes = 24;
constexpr uint64_t kBlobKeyBytesMax = 64 << 10;

uint32_t LoadFixed32(const char* at) {
  uint32_t value = 0;
  std::memcpy(&value, at, sizeof(value));
  return value;
}

uint64_t LoadFixed64(const char* at) {
  uint64_t value = 0;
  std::memcpy(&value, at, sizeof(value));
  return value;
}

// Returns the CRC-32C of `bytes`, masked as RocksDB stores it. The file checksum generator is
// RocksDB's only public CRC-32C API, and its result is big-endian.
uint32_t MaskedCrc(std::string_view bytes) {
  const auto generator = rocksdb::GetFileChecksumGenCrc32cFactory()->CreateFileChecksumGenerator(
      rocksdb::FileChecksumGenContext());
  generator->Update(bytes.data(), bytes.size());
  generator->Finalize();
  const uint32_t crc = __builtin_bswap32(LoadFixed32(generator->GetChecksum().data()));
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8u;
}

std::string DescribeTableCorruption(const StoredFile& file, rocksdb::Env* env) {
  rocksdb::Options options;
  options.env = env;
  rocksdb::SstFileReader reader(options);
  rocksdb::Status status = reader.Open(file.path);
  if (status.ok()) status = reader.VerifyChecksum();
  return status.ok() ? "the corruption is outside the checksummed blocks" : status.ToString();
}

std::string DescribeBlobCorruption(const StoredFile& file, rocksdb::Env* env) {
  std::unique_ptr<rocksdb::RandomAccessFile> stream;
  rocksdb::Status status = env->NewRandomAccessFile(file.path, &stream, rocksdb::EnvOptions());
  if (!status.ok()) return status.ToString();
  const uint64_t end = file.size_bytes - std::min(file.size_bytes, kBlobFileFooterBytes);
  std::string buffer;
  const auto read = [&](uint64_t offset, uint64_t bytes) {
    buffer.resize(bytes);
    rocksdb::Slice chunk;
    status = stream->Read(offset, bytes, &chunk, buffer.data());
    return status.ok() && chunk.size() == bytes ? std::string_view(chunk.data(), chunk.size())
                                                : std::string_view();
  };
  for (uint64_t offset = kBlobFileHeaderBytes; offset + kBlobRecordHeaderBytes <= end;) {
    const std::string header(read(offset, kBlobRecordHeaderBytes));
    if (header.empty()) return fmt::format("at offset {}: {}", offset, status.ToString());
    const uint64_t key_bytes = LoadFixed64(header.data());
    const uint64_t value_bytes = LoadFixed64(header.data() + 8);
    const uint64_t body = offset + kBlobRecordHeaderBytes;
    const uint64_t bytes_left = end - body;
    const bool is_valid =
        MaskedCrc(std::string_view(header).substr(0, kBlobRecordChecksummedBytes)) ==
            LoadFixed32(header.data() + kBlobRecordChecksummedBytes) &&
        key_bytes <= kBlobKeyBytesMax && key_bytes <= bytes_left &&
        value_bytes <= bytes_left - key_bytes;
    if (!is_valid) return fmt::format("in the header of the value at offset {}", offset);
    const std::string_view content = read(body, key_bytes + value_bytes);
    if (content.size() != key_bytes + value_bytes) {
      return fmt::format("at offset {}: {}", body, status.ToString());
    }
    if (MaskedCrc(content) != LoadFixed32(header.data() + kBlobRecordChecksummedBytes + 4)) {
      return fmt::format("in the value at offset {}, of {} bytes", offset, value_bytes);
    }
    offset = body + key_bytes + value_bytes;
  }
  return "the corruption is outside the checksummed records";
}

}  // namespace

std::string DescribeCorruption(const StoredFile& file, rocksdb::Env* env) {
  return file.is_blob ? DescribeBlobCorruption(file, env) : DescribeTableCorruption(file, env);
}

std::string DescribeUnreadableTables(const std::string& dir, rocksdb::Env* env) {
  std::vector<std::string> names;
  if (!env->GetChildren(dir, &names).ok()) return "";
  std::sort(names.begin(), names.end());
  rocksdb::Options options;
  options.env = env;
  std::string errors;
  for (const std::string& name : names) {
    if (!name.ends_with(".sst")) continue;
    const std::string path = dir + "/" + name;
    const rocksdb::Status opened = rocksdb::SstFileReader(options).Open(path);
    if (!opened.ok()) errors += fmt::format("; {} cannot be read: {}", path, opened.ToString());
  }
  return errors;
}

}  // namespace vectron::storage
