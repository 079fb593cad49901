#include "index/hnsw/free_slots.h"

#include <algorithm>

namespace vectron::index {

// A slot is a position for one vector in the index. Slots are managed in groups of group_slots_.
// Once all slots of a group are free, the group's memory is returned to the OS, and the group moves
// from resident_ to released_.

std::optional<Slot> FreeSlots::Take() {
  MutexLock lock(mutex_);
  if (resident_.empty()) {
    if (released_.empty()) return std::nullopt;
    const uint64_t group_index = *released_.begin();
    released_.erase(released_.begin());
    resident_.insert(group_index);
    released_bytes_.fetch_sub(std::exchange(groups_[group_index].released_bytes, 0),
                              std::memory_order_relaxed);
  }
  std::vector<Slot>& slots = groups_[*resident_.begin()].slots;
  const Slot slot = slots.back();
  slots.pop_back();
  if (slots.empty()) resident_.erase(resident_.begin());
  return slot;
}

void FreeSlots::Add(std::span<const Slot> slots) {
  while (!slots.empty()) {
    const uint64_t group_index = slots.front() / group_slots_;
    const auto end = std::find_if(slots.begin(), slots.end(),
                                  [&](Slot slot) { return slot / group_slots_ != group_index; });
    {
      MutexLock lock(mutex_);
      if (group_index >= groups_.size()) groups_.resize(group_index + 1);
      std::vector<Slot>& free = groups_[group_index].slots;
      free.insert(free.end(), slots.begin(), end);
      slots = {end, slots.end()};
      if (free.size() < group_slots_) {
        resident_.insert(group_index);
        continue;
      }
      resident_.erase(group_index);
    }
    const uint64_t bytes = release_(group_index * group_slots_, group_slots_);
    MutexLock lock(mutex_);
    groups_[group_index].released_bytes = bytes;
    released_bytes_.fetch_add(bytes, std::memory_order_relaxed);
    released_.insert(group_index);
  }
}

std::vector<FreeSlots::Range> FreeSlots::PlanDefragmentation() {
  MutexLock lock(mutex_);
  uint64_t free_count = 0;
  for (const uint64_t group_index : resident_) free_count += groups_[group_index].slots.size();
  // Choose groups to empty, highest first, while the other groups have space for their vectors.
  // Each chosen group reduces free_count by group_slots_: its own free slots can no longer be used,
  // and each of its vectors takes a free slot in another group.
  std::vector<Range> ranges;
  for (auto it = resident_.rbegin(); free_count >= group_slots_; ++it, free_count -= group_slots_) {
    ranges.push_back({*it * group_slots_, (*it + 1) * group_slots_});
  }
  return ranges;
}

}  // namespace vectron::index
