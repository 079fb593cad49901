#include "index/sparse/term_counter.h"

#include <roaring/roaring.h>

#include <vector>

#include "base/budget.h"
#include "index/sparse/posting_cursor.h"

namespace vectron::index {
namespace {

// Takes time in proportion to the size of options.filter_slots, however large the index is.
StatusOr<SparseIndex::TermCounts> CountTermsInSlots(const SparseCore& core, uint64_t version,
                                                    std::span<const uint32_t> terms,
                                                    const SearchOptions& options) {
  const uint64_t slot_count = core.slot_count.load(std::memory_order_acquire);
  std::vector<Slot> slots(roaring_bitmap_get_cardinality(options.filter_slots));
  if (!slots.empty()) roaring_bitmap_to_uint32_array(options.filter_slots, slots.data());
  std::erase_if(slots, [&](Slot slot) {
    return slot >= slot_count || !core.IsVisible(slot, version) ||
           (options.filter && !options.filter(slot));
  });
  SparseIndex::TermCounts counts;
  counts.live_count = slots.size();
  for (const uint32_t term : terms) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail((1 + slots.size()) * work::kStep));
    PostingCursor cursor(core.terms.PostingsOf(term));
    uint64_t& count = counts.counts.emplace_back();
    for (const Slot slot : slots) count += cursor.Find(slot) != nullptr ? 1 : 0;
  }
  return counts;
}

}  // namespace

StatusOr<SparseIndex::TermCounts> CountTermsWithFilter(const SparseCore& core, uint64_t version,
                                                       std::span<const uint32_t> terms,
                                                       const SearchOptions& options) {
  const uint64_t slot_count = core.slot_count.load(std::memory_order_acquire);
  constexpr uint64_t kFewSlotsDivisor = 8;
  if (options.filter_slots != nullptr &&
      roaring_bitmap_get_cardinality(options.filter_slots) < slot_count / kFewSlotsDivisor) {
    return CountTermsInSlots(core, version, terms, options);
  }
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
