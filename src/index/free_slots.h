#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "index/vector_index.h"

namespace vectron::index {

// The slots that hold nothing any more and are to be used again. Where a whole group of them is
// free, as after everything was replaced or most was deleted, its memory goes back to the
// system until the first of them is taken: which happens when no other group has a free one.
// Thread-safe.
class FreeSlots {
 public:
  // The default and largest group. Its link lists, at m = 16, fill one huge page.
  static constexpr uint64_t kGroupSlots = 16'384;

  // Gives back the memory of slots [first, first + count), which nobody uses or takes meanwhile;
  // returns how many bytes that were. Called without a lock.
  using Release = std::function<uint64_t(uint64_t first, uint64_t count)>;

  explicit FreeSlots(Release release, uint64_t group_slots = kGroupSlots)
      : release_(std::move(release)), group_slots_(group_slots) {}

  // One of the first group that has any.
  std::optional<Slot> Take();
  void Add(std::span<const Slot> slots);

  // The slots of those partly free groups whose occupants fit into the holes of lower groups.
  // Moving the occupants to slots from Take() lets these groups be released.
  struct Range {
    uint64_t begin = 0;
    uint64_t end = 0;  // exclusive
  };
  std::vector<Range> PlanEvacuation();

  // Given back and not used again yet.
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
  std::vector<Group> groups_ ABSL_GUARDED_BY(mutex_);  // by slot / group_slots_
  // Numbers of groups of which some slots are free, and of those whose memory went back. One whose
  // memory is about to go is in neither.
  std::set<uint64_t> in_use_ ABSL_GUARDED_BY(mutex_);
  std::set<uint64_t> released_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::index
