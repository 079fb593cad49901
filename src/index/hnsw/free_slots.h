#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "index/hnsw/hnsw_options.h"

namespace vectron::index {

// The free list of slots (positions of vectors in the index). Slots are managed in fixed-size
// groups. When a whole group is free, for example after a bulk replacement or deletion, its memory
// is released to the OS. A released group is reused only when no other group has a free slot.
// Thread-safe.
class FreeSlots {
 public:
  // Default and maximum group size. At HNSW m = 16, a group's neighbor lists fill one huge page.
  static constexpr uint64_t kGroupSlots = 16'384;

  // Releases the memory of slots [first, first + count) and returns the number of bytes released.
  // Called without the lock; the slots are neither used nor handed out during the call.
  using Release = std::function<uint64_t(uint64_t first, uint64_t count)>;

  explicit FreeSlots(Release release, uint64_t group_slots = kGroupSlots)
      : release_(std::move(release)), group_slots_(group_slots) {}

  // Removes and returns a free slot. Prefers the group with the lowest slot numbers.
  std::optional<Slot> Take();
  void Add(std::span<const Slot> slots);

  struct Range {
    uint64_t begin = 0;
    uint64_t end = 0;  // exclusive
  };
  // Chooses partly free groups that can be emptied by moving their vectors into the free slots of
  // lower-numbered groups. Returns the slot range of each chosen group. The caller moves the
  // vectors to slots from Take(), so that the chosen groups can be released.
  std::vector<Range> PlanDefragmentation();

  // Bytes returned to the OS and not yet reused.
  uint64_t released_bytes() const { return released_bytes_.load(std::memory_order_relaxed); }

 private:
  struct Group {
    std::vector<Slot> slots;
    uint64_t released_bytes = 0;
  };

  const Release release_;
  const uint64_t group_slots_;
  std::atomic<uint64_t> released_bytes_{0};
  Mutex mutex_;
  std::vector<Group> groups_ ABSL_GUARDED_BY(mutex_);  // Indexed by slot / group_slots_.
  // Positions in groups_. resident_ holds the groups that have free slots and still have their
  // memory. released_ holds the released groups. A group that is being released is in neither set.
  std::set<uint64_t> resident_ ABSL_GUARDED_BY(mutex_);
  std::set<uint64_t> released_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::index
