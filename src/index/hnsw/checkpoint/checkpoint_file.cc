#include "index/hnsw/checkpoint/checkpoint_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <cerrno>
#include <cstring>

#include "index/hnsw/graph/graph.h"

namespace vectron::index {

CheckpointFile::~CheckpointFile() {
  if (fd_ >= 0) close(fd_);
}

Status CheckpointFile::CorruptionErrorAt(uint64_t offset, std::string_view what) const {
  return Corruption(fmt::format("checkpoint {}, block at byte {}: {}", path_, offset, what));
}

Status CheckpointFile::OpenHeader() {
  fd_ = open(path_.c_str(), O_RDONLY | O_CLOEXEC);
  struct stat stat{};
  if (fd_ < 0 || fstat(fd_, &stat) != 0) {
    return Internal(fmt::format("cannot open checkpoint {}: {}", path_, std::strerror(errno)));
  }
  size_bytes_ = static_cast<uint64_t>(stat.st_size);
  return ReadHeader();
}

Status CheckpointFile::Open() {
  VECTRON_RETURN_IF_ERROR(OpenHeader());
  // The block headers are small and far apart, so disable readahead.
  posix_fadvise(fd_, 0, 0, POSIX_FADV_RANDOM);
  VECTRON_RETURN_IF_ERROR(ReadLayout());
  posix_fadvise(fd_, 0, 0, POSIX_FADV_SEQUENTIAL);
  return OkStatus();
}

Status CheckpointFile::ReadAt(uint64_t offset, void* data, uint64_t bytes, const char* what) const {
  if (bytes > size_bytes_ - offset)
    return CorruptionErrorAt(offset, fmt::format("unexpected end of file in {}", what));
  auto* at = static_cast<std::byte*>(data);
  while (bytes > 0) {
    const ssize_t count = pread(fd_, at, bytes, static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) {
      return Internal(fmt::format("cannot read checkpoint {}: {}", path_, std::strerror(errno)));
    }
    if (count == 0)
      return CorruptionErrorAt(offset, fmt::format("unexpected end of file in {}", what));
    at += count;
    bytes -= static_cast<uint64_t>(count);
    offset += static_cast<uint64_t>(count);
  }
  return OkStatus();
}

Status CheckpointFile::ReadHeader() {
  VECTRON_RETURN_IF_ERROR(ReadAt(0, &header_, sizeof(header_), "the header"));
  if (std::memcmp(header_.magic, kCheckpointMagic, sizeof(header_.magic)) != 0) {
    return CorruptionErrorAt(0, "bad magic number, not an index checkpoint");
  }
  if (header_.hash != XXH3_64bits(&header_, offsetof(CheckpointHeader, hash))) {
    return CorruptionErrorAt(0, "header checksum mismatch");
  }
  if (header_.version != kCheckpointVersion) {
    return MakeError(Reason::kIncompatibleFormat,
                     fmt::format("checkpoint {} has format version {}, not {}", path_,
                                 header_.version, kCheckpointVersion));
  }
  // Each slot (internal vector id) takes at least one byte in the file, for its flags.
  if (header_.slot_count > size_bytes_ || header_.slot_count > kSlotsMax) {
    return CorruptionErrorAt(0, "slot count is too large for the file");
  }
  if (header_.live_count > header_.slot_count)
    return CorruptionErrorAt(0, "live vector count exceeds slot count");
  return OkStatus();
}

Status CheckpointFile::NextBlock(uint64_t* offset, Block* block) const {
  block->offset = *offset;
  BlockHeader& header = block->header;
  VECTRON_RETURN_IF_ERROR(ReadAt(*offset, &header, sizeof(header), "a block header"));
  if (header.header_hash != XXH3_64bits(&header, offsetof(BlockHeader, header_hash))) {
    return CorruptionError(*block, "block header checksum mismatch");
  }
  *offset += sizeof(header);
  // Validate the size before allocating memory for the payload.
  if (header.payload_bytes > size_bytes_ - *offset)
    return CorruptionError(*block, "unexpected end of file in a block");
  *offset += header.payload_bytes;
  return OkStatus();
}

Status CheckpointFile::ReadLayout() {
  uint64_t offset = sizeof(header_);
  uint64_t slots = 0;
  uint64_t blocks = 0;
  while (true) {
    Block block;
    VECTRON_RETURN_IF_ERROR(NextBlock(&offset, &block));
    switch (block.header.type) {
      case BlockType::kQuantizer:
        if (blocks != 0) return CorruptionError(block, "quantizer block is not the first block");
        quantizer_block_ = block;
        ++blocks;
        break;
      case BlockType::kFingerprints:
      case BlockType::kCodes:
        VECTRON_RETURN_IF_ERROR(AddRun(block, &offset, slots));
        slots += block.header.slot_count;
        blocks += 2;
        break;
      case BlockType::kLinks:
        return CorruptionError(block, "link block without a preceding vector block");
      case BlockType::kFooter:
        return ReadFooter(block, offset, blocks, slots);
      default:
        return CorruptionError(block, "unknown block type");
    }
  }
}

// A run is a pair of blocks for one contiguous range of slots: a vector block, followed by a link
// block with the graph's neighbor lists. Reads the link block's header and adds the pair to runs_.
Status CheckpointFile::AddRun(const Block& vectors, uint64_t* offset, uint64_t first_slot) {
  const BlockHeader& header = vectors.header;
  if (header.first_slot != first_slot || header.slot_count == 0 ||
      header.slot_count > header_.slot_count - first_slot ||
      header.slot_count > header.payload_bytes) {
    return CorruptionError(vectors, "vector block has an unexpected slot range");
  }
  if (!runs_.empty() && header.type != runs_.front().vectors.header.type) {
    return CorruptionError(vectors, "vector blocks have different types");
  }
  Block links;
  VECTRON_RETURN_IF_ERROR(NextBlock(offset, &links));
  if (links.header.type != BlockType::kLinks || links.header.first_slot != first_slot ||
      links.header.slot_count != header.slot_count) {
    return CorruptionError(links, "vector block is not followed by its link block");
  }
  runs_.push_back({vectors, links});
  return OkStatus();
}

Status CheckpointFile::ReadFooter(const Block& block, uint64_t offset, uint64_t block_count,
                                  uint64_t slot_count) {
  std::vector<std::byte> payload;
  if (block.header.payload_bytes != sizeof(footer_) || offset != size_bytes_) {
    return CorruptionError(block, "malformed footer or trailing data");
  }
  VECTRON_RETURN_IF_ERROR(ReadPayload(block, &payload));
  std::memcpy(&footer_, payload.data(), sizeof(footer_));
  if (footer_.block_count != block_count || slot_count != header_.slot_count) {
    return CorruptionError(block, "footer does not match the blocks read");
  }
  return OkStatus();
}

Status CheckpointFile::ReadPayload(const Block& block, std::vector<std::byte>* payload) const {
  payload->resize(block.header.payload_bytes);
  VECTRON_RETURN_IF_ERROR(
      ReadAt(block.offset + sizeof(BlockHeader), payload->data(), payload->size(), "a block"));
  if (block.header.payload_hash != XXH3_64bits(payload->data(), payload->size())) {
    return CorruptionError(block, "block checksum mismatch");
  }
  return OkStatus();
}

void CheckpointFile::Prefetch(const Block& block) const {
  posix_fadvise(fd_, static_cast<off_t>(block.offset),
                static_cast<off_t>(sizeof(BlockHeader) + block.header.payload_bytes),
                POSIX_FADV_WILLNEED);
}

}  // namespace vectron::index
