#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace vectron::index {

// A visited set implemented as a direct-mapped hash table in which a collision evicts the
// previous slot. An evicted slot is reported as new again, so the search must tolerate revisits.
//
// Its size depends on ef rather than the index size. It is typically a few KB, so the table
// fits in the L1 cache. Not thread-safe.
class LossyVisitedSet {
 public:
  // Returns the table size in bytes for the given ef.
  static size_t BytesOf(size_t ef) { return EntryCount(ef) * sizeof(uint32_t); }

  // Clears the table and sizes it for the given ef.
  void Reset(size_t ef) {
    const size_t size = EntryCount(ef);
    shift_ = 32 - std::countr_zero(size);
    entries_.assign(size, kEmpty);
  }

  // Returns false if `slot` is known to have been visited. Branch-free.
  bool Insert(uint32_t slot) {
    uint32_t& entry = entries_[(slot * kMultiplier) >> shift_];
    const bool is_new = entry != slot;
    entry = slot;
    return is_new;
  }

 private:
  // A search visits about 20 slots per unit of ef at M = 16.
  static constexpr size_t kEntriesPerEf = 64;
  static constexpr size_t kEfMin = 16;
  static constexpr size_t kEfMax = size_t{1} << 16;
  static constexpr uint32_t kEmpty = ~uint32_t{0};
  static size_t EntryCount(size_t ef) {
    return std::bit_ceil(std::clamp(ef, kEfMin, kEfMax) * kEntriesPerEf);
  }

  // Fibonacci hashing (Knuth, TAOCP 3, 6.4): 2^32 divided by the golden ratio.
  static constexpr uint32_t kMultiplier = 0x9e3779b9;

  std::vector<uint32_t> entries_;
  int shift_ = 32;
};

}  // namespace vectron::index
