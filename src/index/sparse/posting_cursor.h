#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <span>

#include "index/sparse/posting_list.h"

namespace vectron::index {

// A forward-only iterator over the postings of a term. Postings are sorted by slot (the internal id
// of a vector) and stored in blocks. The caller must hold an epoch guard (epoch-based reclamation),
// so that the blocks are not freed while the cursor reads them.
class PostingCursor {
 public:
  // Greater than every slot.
  static constexpr uint64_t kEnd = std::numeric_limits<uint64_t>::max();

  explicit PostingCursor(const PostingList* list)
      : list_(list), block_count_(list->block_count()) {}

  // Weight bounds for a range of postings, taken from block metadata without reading the postings.
  struct BlockBounds {
    float weight_min = 0;
    float weight_max = 0;
    uint32_t block_count = 0;     // Number of blocks that may overlap the range.
    uint64_t valid_until = kEnd;  // The bounds hold for postings before this slot.
  };

  // Advances to the first posting at or after `slot`. Cannot move backward.
  void Seek(Slot slot) {
    from_ = slot;
    if (block_count_ == 0) return;
    const uint32_t before = block_index_;
    block_index_ = list_->FindBlock(slot, block_index_, block_count_);
    if (block_index_ != before) ResetBlock();
  }

  // Returns weight bounds for the postings from the current position up to slot `end`, exclusive.
  BlockBounds BoundsUpTo(uint64_t end) const {
    BlockBounds bounds;
    for (uint32_t i = block_index_; i < block_count_; ++i) {
      const BlockInfo& info = list_->block_info(i);
      if (i > block_index_ && info.first >= end) {
        bounds.valid_until = info.first;
        break;
      }
      const float block_min = info.weight_min.load(std::memory_order_relaxed);
      const float block_max = info.weight_max.load(std::memory_order_relaxed);
      bounds.weight_min = i == block_index_ ? block_min : std::min(bounds.weight_min, block_min);
      bounds.weight_max = i == block_index_ ? block_max : std::max(bounds.weight_max, block_max);
      ++bounds.block_count;
    }
    return bounds;
  }

  // Calls visit(posting) for each posting before `end`. Returns a lower bound on the slot of the
  // next posting.
  template <typename Visit>
  uint64_t VisitUpTo(uint64_t end, Visit&& visit) {
    while (block_index_ < block_count_) {
      LoadBlock();
      for (; position_ < postings_.size(); ++position_) {
        const Posting& posting = postings_[position_];
        if (posting.slot >= end) return posting.slot;
        visit(posting);
      }
      if (block_index_ + 1 == block_count_) break;
      const Slot next = list_->block_info(block_index_ + 1).first;
      if (next >= end) return next;
      ++block_index_;
      ResetBlock();
    }
    return kEnd;
  }

  // Returns the posting of `slot`, or null. `slot` must not decrease from call to call.
  const Posting* Find(Slot slot) {
    if (block_count_ == 0) return nullptr;
    Seek(slot);
    LoadBlock();
    const bool exists = position_ < postings_.size() && postings_[position_].slot == slot;
    return exists ? &postings_[position_] : nullptr;
  }

 private:
  void ResetBlock() {
    postings_ = {};
    position_ = 0;
  }
  // Loads the current block and skips the postings before from_.
  void LoadBlock() {
    if (postings_.empty()) {
      postings_ = list_->block_info(block_index_).block.load(std::memory_order_acquire)->postings();
    }
    if (position_ == postings_.size() || postings_[position_].slot >= from_) return;
    const auto rest = postings_.begin() + static_cast<ptrdiff_t>(position_);
    const auto found =
        std::lower_bound(rest, postings_.end(), from_,
                         [](const Posting& posting, Slot slot) { return posting.slot < slot; });
    position_ = static_cast<size_t>(found - postings_.begin());
  }

  const PostingList* list_;
  uint32_t block_count_;
  uint32_t block_index_ = 0;  // Index of the current block.
  Slot from_ = 0;
  std::span<const Posting> postings_;  // Postings of the current block, once loaded.
  size_t position_ = 0;
};

}  // namespace vectron::index
