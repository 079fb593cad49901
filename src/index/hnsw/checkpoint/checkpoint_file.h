#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"

namespace vectron::index {

// Reads a checkpoint file of a vector index. The file may be corrupt. It consists of blocks, each
// with a header and a payload. Open verifies the checksum of each block header, and checks that the
// blocks fit in the file and are in the required order. ReadPayload verifies a payload's checksum.
//
// After Open has returned, any number of threads may call ReadPayload.
class CheckpointFile {
 public:
  struct Block {
    BlockHeader header;
    uint64_t offset = 0;  // File offset of the block header.
  };
  // A run is a contiguous range of slots (internal vector ids). It is stored as two blocks: the
  // vectors, and their neighbor lists in the HNSW graph.
  struct Run {
    Block vectors;
    Block links;
  };

  explicit CheckpointFile(std::string path) : path_(std::move(path)) {}
  ~CheckpointFile();
  CheckpointFile(const CheckpointFile&) = delete;
  CheckpointFile& operator=(const CheckpointFile&) = delete;

  // Returns CORRUPTION, INCOMPATIBLE_FORMAT or INTERNAL on failure.
  Status Open();
  // Like Open, but reads only the header.
  Status OpenHeader();

  const std::string& path() const { return path_; }
  uint64_t size_bytes() const { return size_bytes_; }
  const CheckpointHeader& header() const { return header_; }
  const std::optional<Block>& quantizer_block() const { return quantizer_block_; }
  // The runs cover all slots in ascending order.
  const std::vector<Run>& runs() const { return runs_; }
  // The last block of the file, which holds counts used to validate the file.
  const CheckpointFooter& footer() const { return footer_; }
  // Returns a CORRUPTION error that identifies `block`.
  Status CorruptionError(const Block& block, std::string_view what) const {
    return CorruptionErrorAt(block.offset, what);
  }

  Status ReadPayload(const Block& block, std::vector<std::byte>* payload) const;
  // Starts OS readahead for the block.
  void Prefetch(const Block& block) const;

 private:
  Status CorruptionErrorAt(uint64_t offset, std::string_view what) const;
  Status ReadAt(uint64_t offset, void* data, uint64_t bytes, const char* what) const;
  Status ReadHeader();
  Status ReadLayout();
  // Reads the block header at `offset` and advances `offset` to the next block.
  Status NextBlock(uint64_t* offset, Block* block) const;
  Status AddRun(const Block& vectors, uint64_t* offset, uint64_t first_slot);
  Status ReadFooter(const Block& block, uint64_t offset, uint64_t block_count, uint64_t slot_count);

  const std::string path_;
  int fd_ = -1;
  uint64_t size_bytes_ = 0;
  CheckpointHeader header_{};
  std::optional<Block> quantizer_block_;
  std::vector<Run> runs_;
  CheckpointFooter footer_{};
};

}  // namespace vectron::index
