#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

#include "index/postings/postings.h"

namespace vectron::index {

// Turns a TermFrequency into the term frequency component of BM25 (Robertson and Zaragoza, "The
// Probabilistic Relevance Framework: BM25 and Beyond", 2009, section 3.4), which is below k + 1.
struct Bm25Saturation {
  float Weight(uint32_t value) const {
    const TermFrequency frequency = TermFrequency::Unpack(value);
    const auto count = static_cast<float>(frequency.count);
    const float norm = k * (1 - b + b * static_cast<float>(frequency.length) / average_length);
    return (k + 1) / (1 + norm / count);
  }

  float k = 1.2f;
  float b = 0.75f;
  float average_length = 1;
};

// A forward-only iterator over the weighted postings of one term in all segments.
class PostingCursor {
 public:
  // Greater than every number.
  static constexpr Number kEnd = std::numeric_limits<Number>::max();

  // `saturation` is required for kFrequencies, and must be absent for kWeights.
  PostingCursor(std::vector<SegmentList> lists, std::optional<Bm25Saturation> saturation)
      : lists_(std::move(lists)), saturation_(saturation) {
    for (const SegmentList& list : lists_) {
      const Number base = NumberAt(list.segment->range(), 0);
      for (uint32_t i = 0, count = list.list.block_count(); i < count; ++i)
        blocks_.push_back({list.list.BlockAt(i), base});
    }
  }

  size_t block_count() const { return blocks_.size(); }
  size_t memory_bytes() const { return sizeof(*this) + blocks_.capacity() * sizeof(Block); }

  // Advances to the first block that ends at or after `number`. Cannot move backward.
  void Seek(Number number) {
    from_ = number;
    for (; block_ < blocks_.size() && blocks_[block_].last_number() < number; ++block_)
      position_ = 0;
  }

  // Weight bounds for a range of postings, known without reading the postings.
  struct BlockBounds {
    float weight_min = 0;
    float weight_max = 0;
    uint32_t block_count = 0;   // Number of blocks that overlap the range.
    Number valid_until = kEnd;  // The bounds hold for postings before this number.
  };
  // Returns the bounds for the postings from the current position up to `end`, exclusive.
  BlockBounds BoundsUpTo(Number end) const {
    BlockBounds bounds;
    for (size_t i = block_; i < blocks_.size(); ++i) {
      if (blocks_[i].first_number() >= end) {
        bounds.valid_until = blocks_[i].first_number();
        break;
      }
      if (!saturation_)
        bounds.weight_min = std::min(bounds.weight_min, WeightOf(blocks_[i].value_min));
      bounds.weight_max = std::max(bounds.weight_max, WeightOf(blocks_[i].value_max));
      ++bounds.block_count;
    }
    return bounds;
  }

  // Calls visit(number, weight) for each posting before `end`. Returns the next posting's number.
  template <typename Visit>
  Number VisitUpTo(Number end, Visit&& visit) {
    for (; block_ < blocks_.size(); ++block_, position_ = 0) {
      const Block block = blocks_[block_];
      for (uint32_t i = Position(); i < block.size; ++i) {
        const Number number = block.base + block.LowAt(i);
        if (number >= end) {
          position_ = i;
          return number;
        }
        visit(number, WeightOf(block.ValueAt(i)));
      }
    }
    return kEnd;
  }

  // Returns the weight of `number`, which must not decrease from call to call.
  std::optional<float> Find(Number number) {
    Seek(number);
    if (block_ == blocks_.size()) return std::nullopt;
    position_ = Position();
    return WeightIfAt(blocks_[block_], position_, number);
  }
  // Like Find, for any number. Does not move.
  std::optional<float> Lookup(Number number) const {
    const auto block = std::partition_point(
        blocks_.begin(), blocks_.end(), [&](const Block& b) { return b.last_number() < number; });
    if (block == blocks_.end() || block->first_number() > number) return std::nullopt;
    return WeightIfAt(*block, block->LowerBound(LowOf(number)), number);
  }

 private:
  struct Block : PostingBlock {
    Number first_number() const { return base + first; }
    Number last_number() const { return base + last; }

    Number base;
  };

  float WeightOf(uint32_t value) const {
    return saturation_.has_value() ? saturation_->Weight(value) : std::bit_cast<float>(value);
  }
  std::optional<float> WeightIfAt(const Block& block, uint32_t position, Number number) const {
    if (block.base + block.LowAt(position) != number) return std::nullopt;
    return WeightOf(block.ValueAt(position));
  }
  // Returns the position of the current block's first posting from `from_` on.
  uint32_t Position() const {
    const Block& block = blocks_[block_];
    if (block.base + block.LowAt(position_) >= from_) return position_;
    return block.LowerBound(LowOf(from_), position_);
  }

  std::vector<SegmentList> lists_;  // They hold the blocks' bytes.
  std::optional<Bm25Saturation> saturation_;
  std::vector<Block> blocks_;
  size_t block_ = 0;
  uint32_t position_ = 0;  // In the current block. It may lag behind `from_`.
  Number from_ = 0;
};

}  // namespace vectron::index
