#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace vectron::index {

// The set of nodes that a graph search has visited, as a bitmap with one bit per slot (node
// number). It records which 64-bit words were modified, so that clearing takes time proportional to
// the number of visits. Not thread-safe.
class VisitedSet {
 public:
  // Clears the set and sizes it for slots [0, slots).
  void Reset(size_t slots) {
    if (touched_count_ > words_.size() / 8) {
      words_.assign(words_.size(), 0);
    } else {
      for (size_t i = 0; i < touched_count_; ++i) words_[touched_[i]] = 0;
    }
    touched_count_ = 0;
    if (words_.size() < (slots + 63) / 64) words_.resize((slots + 63) / 64);
    touched_.resize(words_.size() + 1);  // Insert writes one element beyond the count.
  }

  bool Contains(uint32_t slot) const { return (words_[slot >> 6] >> (slot & 63)) & 1; }

  // Returns true if `slot` is new. It must be below the size passed to Reset.
  [[gnu::always_inline]] bool Insert(uint32_t slot) {
    const uint64_t word = words_[slot >> 6];
    const uint64_t bit = uint64_t{1} << (slot & 63);
    words_[slot >> 6] = word | bit;
    touched_[touched_count_] = slot >> 6;
    touched_count_ += static_cast<size_t>(word == 0);
    return (word & bit) == 0;
  }

 private:
  std::vector<uint64_t> words_;
  std::vector<uint32_t> touched_;
  size_t touched_count_ = 0;
};

}  // namespace vectron::index
