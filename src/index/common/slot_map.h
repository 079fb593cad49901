#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "index/common/fair_shared_mutex.h"
#include "index/common/number_set.h"
#include "index/common/search_options.h"

namespace vectron::index {

// Maps numbers to the slots of their vectors in a dense index, in about 6 bytes each. Thread-safe
// with one writer, who never waits long.
class SlotMap {
 public:
  // `number` must be larger than all earlier ones.
  void Add(Number number, Slot slot);
  // Removes the number and returns its slot, or returns kNoSlot.
  Slot Take(Number number);

  // Returns the slots of those numbers that have one.
  Roaring SlotsOf(const NumberSet& numbers) const;
  size_t memory_bytes() const;

 private:
  static constexpr uint64_t kChunkNumbers = 4'096;

  struct Chunk {
    // Returns the position of `offset`, or `offsets.size()`.
    size_t Find(uint64_t offset) const;

    std::vector<uint16_t> offsets;  // Of the numbers from the chunk's first, in ascending order.
    std::vector<Slot> slots;        // kNoSlot for a number that was taken.
    size_t taken_count = 0;
  };

  mutable FairSharedMutex mutex_;
  std::map<uint64_t, Chunk> chunks_;  // By number / kChunkNumbers.
  std::atomic<size_t> entry_count_{0};
};

}  // namespace vectron::index
