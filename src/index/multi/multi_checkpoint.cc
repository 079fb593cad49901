#include "index/multi/multi_checkpoint.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <filesystem>
#include <fstream>

// A multi-vector index stores several vectors per document. Its checkpoint file starts with a
// Header. Then, for each document, it has an Entry followed by the floats of the document's
// vectors. A final Entry without floats holds the document count. All numbers are little-endian.

namespace vectron::index {
namespace {

static_assert(std::endian::native == std::endian::little);

constexpr char kMagic[8] = {'V', 'E', 'C', 'T', 'M', 'U', 'L', '\n'};
constexpr uint32_t kVersion = 1;

struct Header {
  char magic[8];
  uint32_t version;
  uint32_t dimension;
  uint64_t hash;  // XXH3 of the preceding fields.
};
static_assert(sizeof(Header) == 24);

struct Entry {
  uint64_t label;  // The document's external id. The final entry stores the document count here.
  Slot slot;       // The document's internal id. The final entry stores kNoSlot here.
  uint32_t value_count;
  uint64_t values_hash;  // XXH3
  uint64_t hash;         // XXH3 of the preceding fields.
};
static_assert(sizeof(Entry) == 32);

Entry MakeEntry(Slot slot, uint64_t label, std::span<const float> values) {
  Entry entry{label, slot, static_cast<uint32_t>(values.size()),
              XXH3_64bits(values.data(), values.size_bytes()), 0};
  entry.hash = XXH3_64bits(&entry, offsetof(Entry, hash));
  return entry;
}

class Reader {
 public:
  explicit Reader(const std::string& path) : path_(path), file_(path, std::ios::binary) {
    std::error_code error;
    remaining_bytes_ = std::filesystem::file_size(path, error);
    if (error) file_.setstate(std::ios::failbit);
  }

  Status CorruptionError(std::string_view what) const {
    return Corruption(fmt::format("checkpoint {}: {}", path_, what));
  }
  Status Read(void* data, uint64_t bytes) {
    if (!file_) return Internal(fmt::format("cannot read checkpoint {}", path_));
    if (bytes > remaining_bytes_) return CorruptionError("unexpected end of file");
    remaining_bytes_ -= bytes;
    if (file_.read(static_cast<char*>(data), static_cast<std::streamsize>(bytes))) {
      return OkStatus();
    }
    return Internal(fmt::format("cannot read checkpoint {}", path_));
  }
  uint64_t remaining_bytes() const { return remaining_bytes_; }

 private:
  const std::string path_;
  std::ifstream file_;
  uint64_t remaining_bytes_ = 0;
};

Status ReadHeader(uint32_t dimension, Reader* file) {
  Header header{};
  VECTRON_RETURN_IF_ERROR(file->Read(&header, sizeof(header)));
  if (std::memcmp(header.magic, kMagic, sizeof(kMagic)) != 0) {
    return file->CorruptionError("bad magic number, not a multi-vector checkpoint");
  }
  if (header.hash != XXH3_64bits(&header, offsetof(Header, hash))) {
    return file->CorruptionError("header checksum mismatch");
  }
  if (header.version == kVersion && header.dimension == dimension) return OkStatus();
  return MakeError(
      Reason::kIncompatibleFormat,
      fmt::format("checkpoint has format version {} and dimension {}, expected {} and {}",
                  header.version, header.dimension, kVersion, dimension));
}

}  // namespace

Status MultiCheckpointWriter::Begin(uint32_t dimension) {
  VECTRON_RETURN_IF_ERROR(file_.Open());
  Header header{};
  std::memcpy(header.magic, kMagic, sizeof(kMagic));
  header.version = kVersion;
  header.dimension = dimension;
  header.hash = XXH3_64bits(&header, offsetof(Header, hash));
  return file_.Write({BytesOf(header)});
}

Status MultiCheckpointWriter::Add(Slot slot, uint64_t label, std::span<const float> values) {
  ++document_count_;
  const Entry entry = MakeEntry(slot, label, values);
  VECTRON_RETURN_IF_ERROR(file_.Write({BytesOf(entry), std::as_bytes(values)}));
  file_.Throttle();
  return OkStatus();
}

Status MultiCheckpointWriter::End() {
  const Entry last = MakeEntry(kNoSlot, document_count_, {});
  VECTRON_RETURN_IF_ERROR(file_.Write({BytesOf(last)}));
  return file_.Sync();
}

Status ReadMultiCheckpoint(const std::string& path, uint32_t dimension,
                           const DocumentCallback& add) {
  Reader file(path);
  VECTRON_RETURN_IF_ERROR(ReadHeader(dimension, &file));
  uint64_t next_slot = 0;
  for (uint64_t count = 0;; ++count) {
    Entry entry{};
    VECTRON_RETURN_IF_ERROR(file.Read(&entry, sizeof(entry)));
    if (entry.hash != XXH3_64bits(&entry, offsetof(Entry, hash))) {
      return file.CorruptionError("entry checksum mismatch");
    }
    if (entry.slot == kNoSlot) {
      const bool is_end = entry.label == count && file.remaining_bytes() == 0;
      return is_end ? OkStatus() : file.CorruptionError("document count mismatch or trailing data");
    }
    const uint64_t bytes = uint64_t{entry.value_count} * sizeof(float);
    if (entry.slot < next_slot || entry.value_count == 0 || entry.value_count % dimension != 0 ||
        bytes > file.remaining_bytes()) {
      return file.CorruptionError("entry has an invalid slot or size");
    }
    next_slot = entry.slot + uint64_t{1};
    std::vector<float> values(entry.value_count);
    VECTRON_RETURN_IF_ERROR(file.Read(values.data(), bytes));
    if (entry.values_hash != XXH3_64bits(values.data(), bytes) ||
        !std::all_of(values.begin(), values.end(),
                     [](float value) { return std::isfinite(value); })) {
      return file.CorruptionError("vector checksum mismatch or non-finite value");
    }
    VECTRON_RETURN_IF_ERROR(add(entry.slot, entry.label, std::move(values)));
  }
}

}  // namespace vectron::index
