#pragma once

#include <roaring/roaring.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/random.h"
#include "index/hnsw/graph/graph_search.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/label_store.h"
#include "index/hnsw/memory/slot_bitmap.h"

namespace vectron::index {

// Decides which slots (positions of vectors in the index) a search may return. SearchOptions may
// specify a Roaring bitmap of allowed slots, a predicate, or both. A slot passes if it is live (not
// deleted), is in that bitmap and satisfies the predicate. Created for one search.
//
// A graph search tests tens of thousands of slots, so the Roaring containers are indexed by a
// direct lookup table instead of being found by binary search. Array and run containers are
// converted to bitsets once enough lookups have been made to pay for the conversion.
//
// Not thread-safe. The caller must hold an EpochManager::Guard, so that slots are not reused.
class SlotFilter {
 public:
  // `options` must outlive the filter.
  SlotFilter(const SearchOptions& options, const SlotBitmap& live, const LabelStore& labels);

  // Whether every live slot passes.
  bool passes_all() const { return bitmap_ == nullptr && predicate_ == nullptr; }
  // If true, iteration takes time proportional to the size of the bitmap rather than of the index.
  bool has_bitmap() const { return bitmap_ != nullptr; }
  // If true, Passes may be arbitrarily slow.
  bool has_predicate() const { return predicate_ != nullptr; }

  bool Passes(Slot slot) { return IsLiveInBitmap(slot) && PassesPredicate(slot); }
  // Like Passes, but ignores the predicate.
  bool IsLiveInBitmap(Slot slot) {
    return (bitmap_ == nullptr || BitmapContains(slot)) && live_.Test(slot);
  }
  // Whether the slot is visible, and satisfies the predicate if there is one.
  bool PassesPredicate(Slot slot) const {
    return IsVisible(slot) && (predicate_ == nullptr || (*predicate_)(slot));
  }
  // See SearchOptions::label_max, which passes_all() disregards.
  bool IsVisible(Slot slot) const { return labels_.IsAtMost(slot, label_max_); }

  // Iterates in ascending order, in batches, over the slots that satisfy IsLiveInBitmap.
  class Iterator {
   public:
    // Covers the slots below `slot_count`.
    Iterator(const SlotFilter& filter, uint64_t slot_count);
    // Writes up to `count_max` slots to `slots` and returns their number, or 0 at the end.
    size_t Next(size_t count_max, Slot* slots);

   private:
    size_t NextFromBitmap(size_t count_max, Slot* slots);

    const SlotFilter& filter_;
    const uint64_t slot_count_;
    roaring_uint32_iterator_t iterator_;
    uint64_t next_word_ = 0;  // Next 64-bit word of `live_`. Used only if has_bitmap() is false.
    uint64_t word_ = 0;       // Remaining bits of the current word.
  };

  // Returns the approximate number of matches. Uses SearchOptions::filter_count if it is set, and
  // otherwise estimates the number on the first call.
  uint64_t EstimateCount(uint64_t slot_count, uint64_t live_count);
  // Samples up to `count` matching slots below `slot_count`, possibly with repeats. Returns fewer
  // if `tries` attempts (by default 16 * `count`) or the request's work budget are exhausted.
  void Sample(uint64_t slot_count, size_t count, std::vector<Slot>* slots) {
    Sample(slot_count, count, count * kTriesPerSample, slots);
  }
  void Sample(uint64_t slot_count, size_t count, uint64_t tries, std::vector<Slot>* slots);

 private:
  static constexpr uint8_t kLookupsBeforeConversion = 100;
  static constexpr size_t kTriesPerSample = 16;

  struct BitsetDeleter {
    void operator()(bitset_container_t* bitset) const { bitset_container_free(bitset); }
  };
  using BitsetPtr = std::unique_ptr<bitset_container_t, BitsetDeleter>;

  // A Roaring container, which covers 65,536 slots.
  struct Block {
    const void* container = nullptr;
    uint8_t type = 0;
    uint8_t lookup_count = 0;
  };

  bool BitmapContains(Slot slot) {
    if (slot >> 16 >= blocks_.size()) return false;
    Block& block = blocks_[slot >> 16];
    if (block.container == nullptr) return false;
    const auto low = static_cast<uint16_t>(slot);
    if (block.type == BITSET_CONTAINER_TYPE_CODE) {
      return bitset_container_get(static_cast<const bitset_container_t*>(block.container), low);
    }
    if (++block.lookup_count == kLookupsBeforeConversion) ConvertToBitset(&block);
    return container_contains(block.container, low, block.type);
  }
  void ConvertToBitset(Block* block);
  // These append up to `count` matching slots and return the number of slots tested.
  size_t SampleBitmap(uint64_t slot_count, size_t count, uint64_t tries, std::vector<Slot>* slots);
  size_t SampleLive(uint64_t slot_count, size_t count, uint64_t tries, std::vector<Slot>* slots);

  const SlotBitmap& live_;
  const LabelStore& labels_;
  const uint64_t label_max_;
  const roaring_bitmap_t* const bitmap_;
  const std::function<bool(Slot)>* const predicate_;
  std::optional<uint64_t> match_count_;
  std::vector<Block> blocks_;  // Indexed by container key. Empty without a bitmap.
  std::vector<BitsetPtr> bitsets_;
};

}  // namespace vectron::index
