#include "index/sparse/term_counter.h"

#include <roaring/roaring.h>

#include <vector>

#include "index/sparse/posting_cursor.h"

namespace vectron::index {
namespace {

// A predicate call may take microseconds.
constexpr uint64_t kSlotsPerLimitCheck = 1024;

}  // namespace

StatusOr<SparseIndex::TermCounts> CountFiltered(const SparseCore& core, uint64_t version,
                                                std::span<const uint32_t> terms, const Clock& clock,
                                                const SearchOptions& options) {
  const SearchLimit limit{&clock, options.deadline, options.cancelled};
  const uint64_t slot_count = core.slot_count.load(std::memory_order_acquire);
  // Evaluate the filter once per vector rather than once per posting.
  std::vector<bool> passing(slot_count);
  SparseIndex::TermCounts counts;
  for (uint64_t i = 0; i < slot_count; ++i) {
    if (i % kSlotsPerLimitCheck == 0) VECTRON_RETURN_IF_ERROR(CheckLimit(limit));
    const auto slot = static_cast<Slot>(i);
    if (!core.IsVisible(slot, version)) continue;
    const roaring_bitmap_t* const listed = options.filter_slots;
    if (listed != nullptr && !roaring_bitmap_contains(listed, slot)) continue;
    if (options.filter && !options.filter(slot)) continue;
    passing[i] = true;
    ++counts.live_count;
  }
  for (const uint32_t term : terms) {
    VECTRON_RETURN_IF_ERROR(CheckLimit(limit));
    uint64_t count = 0;
    PostingCursor(core.terms.PostingsOf(term)).VisitUpTo(slot_count, [&](const Posting& posting) {
      count += passing[posting.slot];
    });
    counts.counts.push_back(count);
  }
  return counts;
}

}  // namespace vectron::index
