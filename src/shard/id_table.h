#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "index/vector_index.h"
#include "model/point.h"

namespace vectron::shard {

// Open-addressing hash table that maps point ids to slots (positions in a vector index). Each
// 8-byte entry holds a 32-bit hash and a slot. The table does not store the ids, because the vector
// index already has each slot's id (its label). Callers therefore supply the equality check.
//
// The table uses linear probing. A larger hash starts probing at the same or a later position, so
// the entries are roughly sorted by hash, and growing the table is one sequential pass.
//
// Concurrent reads are safe; writes require external synchronization.
class IdTable {
 public:
  IdTable();

  static uint32_t HashOf(const PointId& id);

  // Returns the slot with this hash for which `is_same(slot)` is true, or kNoSlot.
  template <typename IsSame>
  index::Slot Find(uint32_t hash, IsSame&& is_same) const {
    for (size_t i = HomeBucket(hash);; i = NextPosition(i)) {
      const Entry& entry = entries_[i];
      if (entry.slot == index::kNoSlot) return index::kNoSlot;
      if (entry.hash == hash && is_same(entry.slot)) return entry.slot;
    }
  }

  // `slot` must not be in the table.
  void Insert(uint32_t hash, index::Slot slot);
  // For Replace and Erase, (`hash`, `slot`) must be in the table.
  void Replace(uint32_t hash, index::Slot slot, index::Slot new_slot);
  void Erase(uint32_t hash, index::Slot slot);

  void Reserve(size_t count);
  size_t size() const { return size_; }
  size_t memory_bytes() const { return entries_.capacity() * sizeof(Entry); }

 private:
  struct Entry {
    uint32_t hash = 0;
    index::Slot slot = index::kNoSlot;
  };

  // Returns the first position to probe. It increases monotonically with the hash.
  size_t HomeBucket(uint32_t hash) const {
    return static_cast<size_t>((static_cast<uint64_t>(hash) * entries_.size()) >> 32);
  }
  size_t NextPosition(size_t i) const { return i + 1 == entries_.size() ? 0 : i + 1; }
  size_t PositionOf(uint32_t hash, index::Slot slot) const;
  void Rehash(size_t capacity);

  std::vector<Entry> entries_;
  size_t size_ = 0;
};

}  // namespace vectron::shard
