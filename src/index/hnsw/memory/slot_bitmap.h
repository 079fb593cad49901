#pragma once

#include <atomic>
#include <bit>
#include <cstdint>
#include <vector>

#include "index/hnsw/memory/slab_array.h"

namespace vectron::index {

// A bitmap with one bit per slot (position of a vector in the index). Growing it does not move the
// existing bits. One thread at a time may call Set, Clear or Reserve, and any thread may read. A
// reader that sees a bit's new value also sees all of the writer's earlier writes.
class SlotBitmap {
 public:
  [[nodiscard]] bool Reserve(uint64_t slot_count) { return words_.Reserve((slot_count + 63) / 64); }

  bool Test(uint64_t slot) const {
    return (words_[slot >> 6].load(std::memory_order_acquire) >> (slot & 63)) & 1;
  }
  void Set(uint64_t slot) {
    std::atomic<uint64_t>& word = words_[slot >> 6];
    word.store(word.load(std::memory_order_relaxed) | Bit(slot), std::memory_order_release);
  }
  void Clear(uint64_t slot) {
    std::atomic<uint64_t>& word = words_[slot >> 6];
    word.store(word.load(std::memory_order_relaxed) & ~Bit(slot), std::memory_order_release);
  }
  // Bits of slots [64 * i, 64 * i + 64), lowest first.
  uint64_t Word(uint64_t i) const { return words_[i].load(std::memory_order_acquire); }

  std::vector<uint64_t> Copy(uint64_t slot_count) const {
    std::vector<uint64_t> copy((slot_count + 63) / 64);
    for (size_t i = 0; i < copy.size(); ++i) copy[i] = Word(i);
    return copy;
  }

  // Calls visit(slot) for each slot in [0, slot_count) whose bit is set, in ascending order. Stops
  // when `visit` returns false.
  template <typename Visit>
  void ForEachSet(uint64_t slot_count, Visit&& visit) const {
    for (uint64_t i = 0; i < (slot_count + 63) / 64; ++i) {
      for (uint64_t word = Word(i); word != 0; word &= word - 1) {
        const uint64_t slot = i * 64 + static_cast<uint64_t>(std::countr_zero(word));
        if (slot >= slot_count || !visit(static_cast<uint32_t>(slot))) return;
      }
    }
  }

  uint64_t memory_bytes() const { return words_.memory_bytes(); }

 private:
  static uint64_t Bit(uint64_t slot) { return uint64_t{1} << (slot & 63); }

  TypedSlabArray<std::atomic<uint64_t>> words_;
};

}  // namespace vectron::index
