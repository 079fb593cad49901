#include "shard/index/slot_map.h"

#include <algorithm>
#include <mutex>
#include <shared_mutex>
#include <utility>

#include "base/budget.h"

namespace vectron::shard {

size_t SlotMap::Chunk::Find(uint64_t offset) const {
  // Usually every number of a chunk has an entry.
  const size_t guess = offset - offsets.front();
  if (guess < offsets.size() && offsets[guess] == offset) return guess;
  const auto found = std::lower_bound(offsets.begin(), offsets.end(), offset);
  return found != offsets.end() && *found == offset ? static_cast<size_t>(found - offsets.begin())
                                                    : offsets.size();
}

void SlotMap::Add(index::Number number, index::Slot slot) {
  const std::unique_lock lock(mutex_);
  Chunk& chunk = chunks_.try_emplace(chunks_.end(), number / kChunkNumbers)->second;
  chunk.offsets.push_back(static_cast<uint16_t>(number % kChunkNumbers));
  chunk.slots.push_back(slot);
  ++entry_count_;
}

index::Slot SlotMap::Take(index::Number number) {
  const std::unique_lock lock(mutex_);
  const auto found = chunks_.find(number / kChunkNumbers);
  if (found == chunks_.end()) return index::kNoSlot;
  Chunk& chunk = found->second;
  const size_t position = chunk.Find(number % kChunkNumbers);
  if (position == chunk.slots.size()) return index::kNoSlot;
  const index::Slot slot = std::exchange(chunk.slots[position], index::kNoSlot);
  if (slot == index::kNoSlot || 2 * ++chunk.taken_count <= chunk.slots.size()) return slot;

  Chunk rest;
  for (size_t i = 0; i < chunk.slots.size(); ++i) {
    if (chunk.slots[i] == index::kNoSlot) continue;
    rest.offsets.push_back(chunk.offsets[i]);
    rest.slots.push_back(chunk.slots[i]);
  }
  entry_count_ -= chunk.taken_count;
  chunk = std::move(rest);
  if (chunk.slots.empty()) chunks_.erase(found);
  return slot;
}

Roaring SlotMap::SlotsOf(const index::NumberSet& numbers) const {
  std::vector<index::Slot> slots;
  slots.reserve(numbers.size());
  ChargeWork(slots.capacity() * work::kStep);
  // The lock is taken once for this many numbers.
  constexpr size_t kNumbersPerLock = 4'096;
  for (index::NumberSet::Cursor it(&numbers); it.valid();) {
    const std::shared_lock lock(mutex_);
    auto chunk = chunks_.end();
    for (size_t i = 0; i < kNumbersPerLock && it.valid(); ++i, it.Next()) {
      if (chunk == chunks_.end() || chunk->first != it.number() / kChunkNumbers)
        chunk = chunks_.find(it.number() / kChunkNumbers);
      if (chunk == chunks_.end()) continue;
      const std::vector<index::Slot>& chunk_slots = chunk->second.slots;
      const size_t position = chunk->second.Find(it.number() % kChunkNumbers);
      if (position < chunk_slots.size() && chunk_slots[position] != index::kNoSlot)
        slots.push_back(chunk_slots[position]);
    }
  }
  return index::MakeBitmap(std::move(slots));
}

size_t SlotMap::memory_bytes() const {
  return entry_count_ * (sizeof(uint16_t) + sizeof(index::Slot));
}

}  // namespace vectron::shard
