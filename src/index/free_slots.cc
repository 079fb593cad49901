#include "index/free_slots.h"

#include <algorithm>

namespace vectron::index {

std::optional<Slot> FreeSlots::Take() {
  MutexLock lock(mutex_);
  if (in_use_.empty()) {
    if (released_.empty()) return std::nullopt;
    const uint64_t number = *released_.begin();
    released_.erase(released_.begin());
    in_use_.insert(number);
    released_bytes_.fetch_sub(std::exchange(groups_[number].released_bytes, 0),
                              std::memory_order_relaxed);
  }
  std::vector<Slot>& slots = groups_[*in_use_.begin()].slots;
  const Slot slot = slots.back();
  slots.pop_back();
  if (slots.empty()) in_use_.erase(in_use_.begin());
  return slot;
}

void FreeSlots::Add(std::span<const Slot> slots) {
  while (!slots.empty()) {
    const uint64_t number = slots.front() / group_slots_;
    const auto end = std::find_if(slots.begin(), slots.end(),
                                  [&](Slot slot) { return slot / group_slots_ != number; });
    {
      MutexLock lock(mutex_);
      if (number >= groups_.size()) groups_.resize(number + 1);
      std::vector<Slot>& free = groups_[number].slots;
      free.insert(free.end(), slots.begin(), end);
      slots = {end, slots.end()};
      if (free.size() < group_slots_) {
        in_use_.insert(number);
        continue;
      }
      in_use_.erase(number);
    }
    const uint64_t bytes = release_(number * group_slots_, group_slots_);
    MutexLock lock(mutex_);
    groups_[number].released_bytes = bytes;
    released_bytes_.fetch_add(bytes, std::memory_order_relaxed);
    released_.insert(number);
  }
}

std::vector<FreeSlots::Range> FreeSlots::PlanEvacuation() {
  MutexLock lock(mutex_);
  uint64_t holes = 0;
  for (const uint64_t number : in_use_) holes += groups_[number].slots.size();
  // Evacuating a group uses up its own holes and one more for each occupant.
  std::vector<Range> ranges;
  for (auto it = in_use_.rbegin(); holes >= group_slots_; ++it, holes -= group_slots_) {
    ranges.push_back({*it * group_slots_, (*it + 1) * group_slots_});
  }
  return ranges;
}

}  // namespace vectron::index
