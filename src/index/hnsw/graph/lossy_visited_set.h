#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace vectron::index {

// The set of graph nodes that a search has visited. A node is identified by its `slot` (internal
// vector id). The set is a direct-mapped hash table: on a collision, the new node evicts the old
// one. An evicted node is reported as unvisited, so the search must tolerate visiting it again.
//
// The table's size depends on ef rather than on the index size. It is typically a few KB, which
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
  // At HNSW M = 16, a search visits about 20 * ef nodes, so most entries stay empty.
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
