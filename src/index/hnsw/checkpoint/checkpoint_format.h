#pragma once

#include <bit>
#include <cstdint>

namespace vectron::index {

// Checkpoint file layout. All numbers are little-endian. A slot is the internal id of a vector.
// The file holds no vectors, because the caller stores them (ADR 70).
// 1. CheckpointHeader.
// 2. A kQuantizer block, if the vectors are quantized.
// 3. For each run (contiguous range) of slots, in ascending order and without gaps: a kCodes block,
//    then a kLinks block.
// 4. A kFooter block, which ends the file.

static_assert(std::endian::native == std::endian::little);

inline constexpr char kCheckpointMagic[8] = {'V', 'E', 'C', 'T', 'I', 'D', 'X', '\n'};
inline constexpr uint32_t kCheckpointVersion = 1;

// This header must be the same in all versions, so that an older reader can report the version.
struct CheckpointHeader {
  char magic[8];
  uint32_t version;
  uint32_t dimension;
  uint32_t m;
  uint8_t metric;
  uint8_t quantization;
  // These two are 0 unless the quantization is kAuto. See WidthChoice.
  uint8_t code_bits;  // 0 if there is no kQuantizer block.
  uint8_t suitable_bits;
  uint64_t seed;
  uint64_t slot_count;
  uint64_t live_count;
  uint64_t hash;  // XXH3 of the preceding fields.
};
static_assert(sizeof(CheckpointHeader) == 56);

constexpr bool IsCodeWidth(uint32_t bits) { return std::has_single_bit(bits) && bits <= 8; }

enum class BlockType : uint32_t {
  // A QuantizerHeader, followed by floats:
  // - SQ8: the minimum of each dimension, then the range (max - min) of each dimension.
  // - RaBitQ: the centroid, then a bound on the residual norm (RabitqQuantizer::radius).
  kQuantizer = 1,
  // Like kCodes, but never with codes. Version 1.0 wrote this unless the vectors were on_disk.
  kFingerprints = 2,
  // For each slot with kSlotIndexed: its parent in the graph's spanning tree (see GraphBuilder),
  // then, unless kSlotDuplicate is set, 2m links for layer 0 and m links per upper layer.
  kLinks = 3,
  kFooter = 4,  // CheckpointFooter
  // One byte of SlotFlags per slot, then the 64-bit labels (external ids) of the slots with
  // kSlotOccupied, then the 64-bit fingerprints of their vectors. If there is a kQuantizer block,
  // each fingerprint is followed by the vector's code.
  kCodes = 5,
};

struct BlockHeader {
  BlockType type;
  uint32_t unused;
  uint64_t first_slot;
  uint64_t slot_count;
  uint64_t payload_bytes;
  uint64_t payload_hash;  // XXH3
  uint64_t header_hash;   // XXH3 of the preceding fields.
};
static_assert(sizeof(BlockHeader) == 48);

struct QuantizerHeader {
  uint64_t sample_count;
  uint32_t integral;  // 1 if the codes are the components themselves (integers in 0..255), else 0.
  // 1 if a vector in a kCodes block may not have fit the quantizer: a component was outside the
  // trained range, or was not an integer although `integral` is 1.
  uint16_t has_lossy_codes;
  uint16_t changed_share;  // See WidthChoice::ChangedShare. 0 unless the quantization is kAuto.
};

struct CheckpointFooter {
  uint64_t block_count;  // Excludes the footer.
  uint64_t live_count;
  uint64_t occupied_count;
  uint64_t indexed_vector_count;
};

enum SlotFlags : uint8_t {
  kSlotOccupied = 1,   // The slot holds a vector.
  kSlotLive = 2,       // The vector was not deleted as of the checkpoint.
  kSlotIndexed = 4,    // The vector is indexed in the graph.
  kSlotDuplicate = 8,  // The vector equals its parent's, so it has no neighbor lists.
};

}  // namespace vectron::index
