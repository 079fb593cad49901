#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <span>

#include "index/sparse/epoch_allocator.h"
#include "index/vector_index.h"

// A posting list holds the slots (internal ids) and weights of the sparse vectors that contain a
// term, sorted by slot. The list is divided into blocks with known minimum and maximum weights, so
// that a search can skip blocks that cannot contain a hit (Ding and Suel, "Faster top-k document
// retrieval using block-max indexes", SIGIR 2011).
//
// One thread at a time may modify a list, while any thread reads it under an epoch guard. A reader
// may miss postings that were added after it started. It may also see postings of deleted vectors,
// so it must check each slot's visibility. It sees all remaining postings exactly once.

namespace vectron::index {

struct Posting {
  Slot slot = 0;
  float weight = 0;
};
static_assert(sizeof(Posting) == 8);

// An append-only block of postings.
class PostingBlock {
 public:
  static constexpr uint32_t kPostingsMax = 128;

  static PostingBlock* Create(std::span<const Posting> postings, size_t capacity,
                              EpochAllocator* memory);
  static void Retire(PostingBlock* block, EpochAllocator* memory);

  std::span<const Posting> postings() const {
    return {start(), count_.load(std::memory_order_acquire)};
  }
  // Appends a posting, or returns false if the block is full. Writer only.
  bool Append(const Posting& posting);

 private:
  explicit PostingBlock(uint32_t capacity) : capacity_(capacity) {}

  const Posting* start() const { return reinterpret_cast<const Posting*>(this + 1); }
  static size_t BytesFor(size_t capacity) {
    return sizeof(PostingBlock) + capacity * sizeof(Posting);
  }

  std::atomic<uint32_t> count_{0};
  const uint32_t capacity_;
};

// A block's metadata, and a pointer to the block. A reader may load these atomic fields in any
// order: the weight bounds always cover every posting that the reader can see in the block.
struct BlockInfo {
  explicit BlockInfo(Slot first_slot) : first(first_slot) {}

  // Only the writer thread may call these. SetBlock recomputes the weight bounds, and
  // ExtendWeightBounds extends them to cover `weight`.
  void SetBlock(PostingBlock* new_block);
  void ExtendWeightBounds(float weight);

  std::atomic<PostingBlock*> block{nullptr};
  std::atomic<float> weight_min{0};
  std::atomic<float> weight_max{0};
  const Slot first;  // Lower bound on the block's slots; 0 for the first block.
};

// The blocks of one term. Blocks can be replaced or appended in place; any other change creates a
// new list.
class PostingList {
 public:
  static PostingList* Create(size_t capacity, EpochAllocator* memory);
  static void Retire(PostingList* list, EpochAllocator* memory);
  // Returns the shared empty list, which must not be modified or retired.
  static PostingList* Empty();

  uint32_t block_count() const { return block_count_.load(std::memory_order_acquire); }
  const BlockInfo& block_info(uint32_t i) const { return start()[i]; }
  // Returns the index of the last block in [from, end) that may contain `slot`.
  uint32_t FindBlock(Slot slot, uint32_t from, uint32_t end) const;
  // Returns the posting of `slot`, or null if there is none.
  const Posting* FindPosting(Slot slot) const;

 private:
  friend class PostingWriter;

  explicit PostingList(uint32_t capacity) : capacity_(capacity) {}

  BlockInfo* start() const {
    return reinterpret_cast<BlockInfo*>(const_cast<PostingList*>(this) + 1);
  }
  static size_t BytesFor(size_t capacity) {
    return sizeof(PostingList) + capacity * sizeof(BlockInfo);
  }
  // Appends a block. The list must have spare capacity. Writer only.
  void Append(Slot first, PostingBlock* block);

  std::atomic<uint32_t> block_count_{0};
  const uint32_t capacity_;
  uint64_t posting_count_ = 0;  // Writer only.
};

// Modifies posting lists and publishes them through the atomic pointers that readers load. Not
// thread-safe.
class PostingWriter {
 public:
  using ListPtr = std::atomic<PostingList*>;

  explicit PostingWriter(EpochAllocator* memory) : memory_(memory) {}

  // The list must not already have a posting for the slot.
  void Add(ListPtr* list_ptr, const Posting& posting);
  // Removes the postings of `slots`. The slots must be in ascending order, each must have a posting
  // in the list, and no reader may still need those postings.
  void Remove(ListPtr* list_ptr, std::span<const Slot> slots);
  // Replaces the list with Empty().
  void RemoveAll(ListPtr* list_ptr);

 private:
  void AppendBlock(ListPtr* list_ptr, const Posting& posting);
  void Split(ListPtr* list_ptr, uint32_t block_index, const Posting& posting);
  // Appends the block entries [first, end) of `from` to `to`.
  void CopyBlockInfos(const PostingList& from, uint32_t first, uint32_t end, PostingList* to);
  // Repacks the postings into full blocks.
  void Compact(ListPtr* list_ptr);

  EpochAllocator* const memory_;
};

}  // namespace vectron::index
