#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "index/common/index_file.h"
#include "index/common/number_set.h"

namespace vectron::index {

// Says that a point has a term.
struct Posting {
  uint32_t low = 0;    // See LowOf.
  uint32_t value = 0;  // See PostingValues.

  bool operator==(const Posting&) const = default;
};

// What the postings of an index carry.
enum class PostingValues : uint8_t {
  kNone,
  kWeights,      // The bits of a finite float.
  kFrequencies,  // A TermFrequency.
};

// How often a text has a term, and how many tokens it has. Both saturate.
struct TermFrequency {
  static TermFrequency Unpack(uint32_t value) { return {value & 0xff, value >> 8}; }
  uint32_t Pack() const { return std::min(count, 0xffu) | std::min(length, 0xffffffu) << 8; }

  uint32_t count = 0;
  uint32_t length = 0;
};

// Up to kSizeMax consecutive postings of a list with values.
struct PostingBlock {
  static constexpr uint32_t kSizeMax = 128;

  uint32_t LowAt(uint32_t i) const {
    return is_narrow ? first + LoadUnaligned<uint16_t>(data + i * sizeof(uint16_t))
                     : LoadUnaligned<uint32_t>(data + i * sizeof(uint32_t));
  }
  uint32_t ValueAt(uint32_t i) const {
    const size_t low_bytes = is_narrow ? sizeof(uint16_t) : sizeof(uint32_t);
    return LoadUnaligned<uint32_t>(data + size * low_bytes + i * sizeof(uint32_t));
  }
  // Returns the first position from `from` on whose low half is at least `low`, or `size`.
  uint32_t LowerBound(uint32_t low, uint32_t from = 0) const;

  const char* data = nullptr;
  uint32_t first = 0;
  uint32_t last = 0;
  // For kWeights, the smallest and the largest value. For kFrequencies, `value_max` has the largest
  // count and the smallest length, and `value_min` is 0.
  uint32_t value_min = 0;
  uint32_t value_max = 0;
  uint8_t size = 0;
  bool is_narrow = false;  // Whether the low halves are stored as 16-bit offsets from `first`.
};

// Whether a bitmap that was read from untrusted bytes is consistent, and has only members from
// `first` to `last`.
bool IsValidBitmap(const Roaring& bitmap, uint32_t first, uint32_t last);

// A view of the encoded postings of one term, which are in ascending order. The bytes must have
// been written by Encode, which a checksum or IsValid proves.
class PostingList {
 public:
  // Appends the encoding of `postings`, which must not be empty.
  static void Encode(PostingValues values, std::span<const Posting> postings, std::string* bytes);

  explicit PostingList(std::string_view bytes) : bytes_(bytes) {}

  // Whether untrusted bytes are a list of this kind, with low halves from `first` to `last`.
  bool IsValid(PostingValues values, uint32_t first, uint32_t last) const;

  std::string_view bytes() const { return bytes_; }
  uint32_t size() const;
  void AppendPostings(std::vector<Posting>* postings) const;
  // Adds the low halves to whichever of the two is cheaper.
  void AddTo(Roaring* bitmap, std::vector<uint32_t>* lows) const {
    if (encoding() != Encoding::kPlain) return AddLongListTo(bitmap, lows);
    for (size_t at = 1; at < bytes_.size(); at += sizeof(uint32_t))
      lows->push_back(LoadUnaligned<uint32_t>(bytes_.data() + at));
  }
  // Returns how many of the postings are in `lows`, which has `low_count` members.
  uint64_t CountIn(const Roaring& lows, uint64_t low_count) const;

  // Only for lists with values.
  uint32_t block_count() const {
    return (size() + PostingBlock::kSizeMax - 1) / PostingBlock::kSizeMax;
  }
  PostingBlock BlockAt(uint32_t i) const;

 private:
  // The first byte.
  enum class Encoding : char {
    kPlain,   // The low halves.
    kBitmap,  // The size, and a Roaring bitmap in its portable format.
    kSingle,  // One low half and its value.
    kBlocks,  // The size, a BlockHeader per block, and each block's low halves and values.
  };
  struct BlockHeader {
    uint32_t first;
    uint32_t last;
    uint32_t value_min;
    uint32_t value_max;
    uint32_t offset;  // Of the block's data in the list.
  };
  static constexpr size_t kHeaderBytes = 1 + sizeof(uint32_t);

  static void EncodeBlocks(PostingValues values, std::span<const Posting> postings,
                           std::string* bytes);
  Encoding encoding() const { return static_cast<Encoding>(bytes_.front()); }
  bool HasBlocksInBounds() const;  // Requires kBlocks.
  Roaring Bitmap() const;          // Requires kBitmap.
  void AddLongListTo(Roaring* bitmap, std::vector<uint32_t>* lows) const;

  std::string_view bytes_;
};

}  // namespace vectron::index
