#include "index/postings/posting_list.h"

#include <bit>
#include <cmath>
#include <utility>

#include "base/check.h"

namespace vectron::index {
namespace {

static_assert(std::endian::native == std::endian::little, "postings are in native byte order");

// Longer lists without values are stored as bitmaps.
constexpr size_t kPlainSizeMax = 256;

bool IsNarrow(uint32_t first, uint32_t last) { return last - first <= UINT16_MAX; }

// See PostingBlock::value_min.
std::pair<uint32_t, uint32_t> ValueBounds(PostingValues values, std::span<const Posting> postings) {
  if (values == PostingValues::kWeights) {
    const auto [min, max] = std::minmax_element(
        postings.begin(), postings.end(), [](const Posting& a, const Posting& b) {
          return std::bit_cast<float>(a.value) < std::bit_cast<float>(b.value);
        });
    return {min->value, max->value};
  }
  TermFrequency best{0, UINT32_MAX};
  for (const Posting& posting : postings) {
    const TermFrequency frequency = TermFrequency::Unpack(posting.value);
    best = {std::max(best.count, frequency.count), std::min(best.length, frequency.length)};
  }
  return {0, best.Pack()};
}

}  // namespace

bool IsValidBitmap(const Roaring& bitmap, uint32_t first, uint32_t last) {
  struct Walk {
    uint64_t next;
    uint32_t last;
    Roaring copy = {};
  } walk{first, last};
  const auto visit = [](uint32_t low, void* context) {
    Walk& state = *static_cast<Walk*>(context);
    if (low < state.next || low > state.last) return false;
    state.next = uint64_t{low} + 1;
    state.copy.add(low);
    return true;
  };
  // An iterator would read beyond a container that is empty.
  return roaring_iterate(&bitmap.roaring, visit, &walk) &&
         walk.copy.cardinality() == bitmap.cardinality() && walk.copy == bitmap;
}

uint32_t PostingBlock::LowerBound(uint32_t low, uint32_t from) const {
  for (uint32_t end = size; from < end;) {
    const uint32_t middle = (from + end) / 2;
    LowAt(middle) < low ? from = middle + 1 : end = middle;
  }
  return from;
}

void PostingList::Encode(PostingValues values, std::span<const Posting> postings,
                         std::string* bytes) {
  if (values != PostingValues::kNone) {
    if (postings.size() > 1) return EncodeBlocks(values, postings, bytes);
    AppendBytesOf(Encoding::kSingle, bytes);
    return AppendBytesOf(postings.front(), bytes);
  }
  if (postings.size() <= kPlainSizeMax) {
    AppendBytesOf(Encoding::kPlain, bytes);
    for (const Posting& posting : postings) AppendBytesOf(posting.low, bytes);
    return;
  }
  std::vector<uint32_t> lows(postings.size());
  for (size_t i = 0; i < lows.size(); ++i) lows[i] = postings[i].low;
  Roaring bitmap(lows.size(), lows.data());
  bitmap.runOptimize();
  AppendBytesOf(Encoding::kBitmap, bytes);
  AppendBytesOf(static_cast<uint32_t>(lows.size()), bytes);
  const size_t offset = bytes->size();
  bytes->resize(offset + bitmap.getSizeInBytes());
  bitmap.write(bytes->data() + offset);
}

void PostingList::EncodeBlocks(PostingValues values, std::span<const Posting> postings,
                               std::string* bytes) {
  constexpr size_t kSizeMax = PostingBlock::kSizeMax;
  const size_t begin = bytes->size();
  AppendBytesOf(Encoding::kBlocks, bytes);
  AppendBytesOf(static_cast<uint32_t>(postings.size()), bytes);
  size_t header_at = bytes->size();
  size_t at = header_at + (postings.size() + kSizeMax - 1) / kSizeMax * sizeof(BlockHeader);
  bytes->resize(at + postings.size_bytes());
  char* const data = bytes->data();
  const auto put = [data](const auto& value, size_t* offset) {
    std::memcpy(data + *offset, &value, sizeof(value));
    *offset += sizeof(value);
  };
  for (size_t i = 0; i < postings.size(); i += kSizeMax) {
    const auto block = postings.subspan(i, std::min(kSizeMax, postings.size() - i));
    const uint32_t first = block.front().low;
    const auto [min, max] = ValueBounds(values, block);
    put(BlockHeader{first, block.back().low, min, max, static_cast<uint32_t>(at - begin)},
        &header_at);
    if (IsNarrow(first, block.back().low)) {
      for (const Posting& posting : block) put(static_cast<uint16_t>(posting.low - first), &at);
    } else {
      for (const Posting& posting : block) put(posting.low, &at);
    }
    for (const Posting& posting : block) put(posting.value, &at);
  }
  bytes->resize(at);
}

bool PostingList::IsValid(PostingValues values, uint32_t first, uint32_t last) const {
  if (bytes_.size() < kHeaderBytes) return false;
  const bool has_values = values != PostingValues::kNone;
  if (!has_values && encoding() == Encoding::kBitmap) {
    roaring_bitmap_t* const read = roaring_bitmap_portable_deserialize_safe(
        bytes_.data() + kHeaderBytes, bytes_.size() - kHeaderBytes);
    if (read == nullptr) return false;
    const Roaring bitmap(read);
    return size() > 0 && bitmap.cardinality() == size() && IsValidBitmap(bitmap, first, last);
  }
  const bool is_in_bounds =
      has_values ? (encoding() == Encoding::kSingle && bytes_.size() == 1 + sizeof(Posting)) ||
                       (encoding() == Encoding::kBlocks && HasBlocksInBounds())
                 : encoding() == Encoding::kPlain && bytes_.size() % sizeof(uint32_t) == 1;
  if (!is_in_bounds) return false;
  std::vector<Posting> postings;
  AppendPostings(&postings);
  uint64_t next = first;
  for (const auto [low, value] : postings) {
    if (low < next || low > last ||
        (values == PostingValues::kWeights && !std::isfinite(std::bit_cast<float>(value))) ||
        (values == PostingValues::kFrequencies && TermFrequency::Unpack(value).count == 0)) {
      return false;
    }
    next = uint64_t{low} + 1;
  }
  // This checks what the block headers say about their postings.
  std::string encoded;
  Encode(values, postings, &encoded);
  return encoded == bytes_;
}

bool PostingList::HasBlocksInBounds() const {
  // Each posting takes at least 6 bytes, so this also keeps block_count from overflowing.
  if (size() == 0 || size() > bytes_.size() / 6 ||
      kHeaderBytes + block_count() * sizeof(BlockHeader) > bytes_.size()) {
    return false;
  }
  for (uint32_t i = 0; i < block_count(); ++i) {
    const auto header =
        LoadUnaligned<BlockHeader>(bytes_.data() + kHeaderBytes + i * sizeof(BlockHeader));
    const size_t count = std::min(PostingBlock::kSizeMax, size() - i * PostingBlock::kSizeMax);
    const size_t low_bytes =
        IsNarrow(header.first, header.last) ? sizeof(uint16_t) : sizeof(uint32_t);
    if (header.offset + count * (low_bytes + sizeof(uint32_t)) > bytes_.size()) return false;
  }
  return true;
}

uint32_t PostingList::size() const {
  if (encoding() == Encoding::kSingle) return 1;
  if (encoding() == Encoding::kPlain)
    return static_cast<uint32_t>(bytes_.size() / sizeof(uint32_t));
  return LoadUnaligned<uint32_t>(bytes_.data() + 1);
}

PostingBlock PostingList::BlockAt(uint32_t i) const {
  if (encoding() == Encoding::kSingle) {
    const auto [low, value] = LoadUnaligned<Posting>(bytes_.data() + 1);
    return {bytes_.data() + 1, low, low, value, value, 1, false};
  }
  const auto header =
      LoadUnaligned<BlockHeader>(bytes_.data() + kHeaderBytes + i * sizeof(BlockHeader));
  const uint32_t count = std::min(PostingBlock::kSizeMax, size() - i * PostingBlock::kSizeMax);
  return {bytes_.data() + header.offset,
          header.first,
          header.last,
          header.value_min,
          header.value_max,
          static_cast<uint8_t>(count),
          IsNarrow(header.first, header.last)};
}

Roaring PostingList::Bitmap() const {
  roaring_bitmap_t* const bitmap = roaring_bitmap_portable_deserialize_safe(
      bytes_.data() + kHeaderBytes, bytes_.size() - kHeaderBytes);
  VECTRON_CHECK(bitmap != nullptr);
  return Roaring(bitmap);
}

void PostingList::AppendPostings(std::vector<Posting>* postings) const {
  if (encoding() == Encoding::kPlain) {
    for (size_t at = 1; at < bytes_.size(); at += sizeof(uint32_t))
      postings->push_back({LoadUnaligned<uint32_t>(bytes_.data() + at)});
  } else if (encoding() == Encoding::kBitmap) {
    for (const uint32_t low : Bitmap()) postings->push_back({low});
  } else {
    for (uint32_t i = 0, count = block_count(); i < count; ++i) {
      const PostingBlock block = BlockAt(i);
      for (uint32_t j = 0; j < block.size; ++j)
        postings->push_back({block.LowAt(j), block.ValueAt(j)});
    }
  }
}

void PostingList::AddLongListTo(Roaring* bitmap, std::vector<uint32_t>* lows) const {
  if (encoding() == Encoding::kBitmap) {
    bitmap->isEmpty() ? * bitmap = Bitmap() : * bitmap |= Bitmap();
    return;
  }
  for (uint32_t i = 0, count = block_count(); i < count; ++i) {
    const PostingBlock block = BlockAt(i);
    for (uint32_t j = 0; j < block.size; ++j) lows->push_back(block.LowAt(j));
  }
}

uint64_t PostingList::CountIn(const Roaring& lows, uint64_t low_count) const {
  if (encoding() == Encoding::kBitmap) return Bitmap().and_cardinality(lows);
  uint64_t count = 0;
  if (encoding() == Encoding::kPlain) {
    for (size_t at = 1; at < bytes_.size(); at += sizeof(uint32_t))
      count += lows.contains(LoadUnaligned<uint32_t>(bytes_.data() + at)) ? 1 : 0;
    return count;
  }
  // A search within a block costs about as much as this many tests of the bitmap.
  constexpr uint64_t kTestsPerSearch = 4;
  const bool is_few = low_count * kTestsPerSearch < size();
  roaring_uint32_iterator_t next;
  roaring_init_iterator(&lows.roaring, &next);
  for (uint32_t i = 0, end = block_count(); i < end && next.has_value; ++i) {
    const PostingBlock block = BlockAt(i);
    for (uint32_t j = 0; !is_few && j < block.size; ++j)
      count += lows.contains(block.LowAt(j)) ? 1 : 0;
    for (; is_few && next.has_value && next.current_value <= block.last;
         roaring_advance_uint32_iterator(&next)) {
      count += block.LowAt(block.LowerBound(next.current_value)) == next.current_value ? 1 : 0;
    }
  }
  return count;
}

}  // namespace vectron::index
