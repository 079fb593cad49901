#include "index/sparse/term_counter.h"

#include <roaring/roaring.h>

#include <vector>

#include "base/budget.h"
#include "index/sparse/posting_cursor.h"

namespace vectron::index {

StatusOr<SparseIndex::TermCounts> CountTermsWithFilter(const SparseCore& core, uint64_t version,
                                                       std::span<const uint32_t> terms,
                                                       const SearchOptions& options) {
  const uint64_t slot_count = core.slot_count.load(std::memory_order_acquire);
  // Evaluate the filter once per vector rather than once per posting.
  std::vector<bool> matches_filter(slot_count);
  SparseIndex::TermCounts counts;
  for (uint64_t i = 0; i < slot_count; ++i) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kStep));
    const auto slot = static_cast<Slot>(i);
    if (!core.IsVisible(slot, version)) continue;
    const roaring_bitmap_t* const allowed_slots = options.filter_slots;
    if (allowed_slots != nullptr && !roaring_bitmap_contains(allowed_slots, slot)) continue;
    if (options.filter && !options.filter(slot)) continue;
    matches_filter[i] = true;
    ++counts.live_count;
  }
  for (const uint32_t term : terms) {
    const PostingList* const postings = core.terms.PostingsOf(term);
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail((1 + postings->block_count()) * work::kLookup));
    uint64_t count = 0;
    PostingCursor(postings).VisitUpTo(
        slot_count, [&](const Posting& posting) { count += matches_filter[posting.slot]; });
    counts.counts.push_back(count);
  }
  return counts;
}

}  // namespace vectron::index
