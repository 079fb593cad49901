#include "index/common/slot_map.h"

#include <algorithm>
#include <array>
#include <mutex>
#include <shared_mutex>
#include <utility>

#include "base/budget.h"

namespace vectron::index {

size_t SlotMap::Chunk::Find(uint64_t offset) const {
  // Usually every number of a chunk has an entry.
  const size_t guess = offset - offsets.front();
  if (guess < offsets.size() && offsets[guess] == offset) return guess;
  const auto found = std::lower_bound(offsets.begin(), offsets.end(), offset);
  return found != offsets.end() && *found == offset ? static_cast<size_t>(found - offsets.begin())
                                                    : offsets.size();
}

void SlotMap::Add(Number number, Slot slot) {
  const std::unique_lock lock(mutex_);
  Chunk& chunk = chunks_.try_emplace(chunks_.end(), number / kChunkNumbers)->second;
  chunk.offsets.push_back(static_cast<uint16_t>(number % kChunkNumbers));
  chunk.slots.push_back(slot);
  ++entry_count_;
}

Slot SlotMap::Take(Number number) {
  const std::unique_lock lock(mutex_);
  const auto found = chunks_.find(number / kChunkNumbers);
  if (found == chunks_.end()) return kNoSlot;
  Chunk& chunk = found->second;
  const size_t position = chunk.Find(number % kChunkNumbers);
  if (position == chunk.slots.size()) return kNoSlot;
  const Slot slot = std::exchange(chunk.slots[position], kNoSlot);
  if (slot == kNoSlot || 2 * ++chunk.taken_count <= chunk.slots.size()) return slot;

  Chunk rest;
  for (size_t i = 0; i < chunk.slots.size(); ++i) {
    if (chunk.slots[i] == kNoSlot) continue;
    rest.offsets.push_back(chunk.offsets[i]);
    rest.slots.push_back(chunk.slots[i]);
  }
  entry_count_ -= chunk.taken_count;
  chunk = std::move(rest);
  if (chunk.slots.empty()) chunks_.erase(found);
  return slot;
}

Roaring SlotMap::SlotsOf(const NumberSet& numbers) const {
  std::vector<Slot> slots(numbers.size());
  ChargeWork(slots.size() * work::kStep);
  size_t count = 0;
  std::array<uint32_t, 1'024> buffer;  // The lock is taken once for this many numbers.
  for (NumberSet::Cursor it(&numbers); it.valid();) {
    const uint32_t range = RangeOf(it.number());
    const std::span<const uint32_t> lows = it.Read(buffer);
    const std::shared_lock lock(mutex_);
    for (auto low = lows.begin(); low != lows.end();) {
      const auto end = std::upper_bound(low, lows.end(), *low | (kChunkNumbers - 1));
      const auto chunk = chunks_.find(NumberAt(range, *low) / kChunkNumbers);
      for (; chunk != chunks_.end() && low != end; ++low) {
        const size_t position = chunk->second.Find(*low % kChunkNumbers);
        if (position == chunk->second.slots.size()) continue;
        slots[count] = chunk->second.slots[position];
        count += slots[count] != kNoSlot ? 1 : 0;
      }
      low = end;
    }
  }
  slots.resize(count);
  return MakeBitmap(std::move(slots));
}

size_t SlotMap::memory_bytes() const { return entry_count_ * (sizeof(uint16_t) + sizeof(Slot)); }

}  // namespace vectron::index
