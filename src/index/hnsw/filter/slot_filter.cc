#include "index/hnsw/filter/slot_filter.h"

#include <algorithm>
#include <bit>

namespace vectron::index {
namespace {

// To estimate a predicate's selectivity, random slots (positions of vectors in the index) are
// tested until this many have matched or the attempts run out.
constexpr size_t kSelectivitySampleSize = 32;

}  // namespace

SlotFilter::SlotFilter(const SearchOptions& options, const SlotBitmap& live,
                       const LabelStore& labels)
    : live_(live),
      labels_(labels),
      label_max_(options.label_max),
      bitmap_(options.filter_slots),
      predicate_(options.filter ? &options.filter : nullptr),
      match_count_(options.filter_count) {
  if (bitmap_ == nullptr) return;
  const roaring_array_t& containers = bitmap_->high_low_container;
  if (containers.size > 0) blocks_.resize(containers.keys[containers.size - 1] + size_t{1});
  for (int32_t i = 0; i < containers.size; ++i) {
    Block& block = blocks_[containers.keys[i]];
    block.type = containers.typecodes[i];
    block.container = container_unwrap_shared(containers.containers[i], &block.type);
  }
}

void SlotFilter::ConvertToBitset(Block* block) {
  bitsets_.emplace_back(
      block->type == ARRAY_CONTAINER_TYPE_CODE
          ? bitset_container_from_array(static_cast<const array_container_t*>(block->container))
          : bitset_container_from_run(static_cast<const run_container_t*>(block->container)));
  if (bitsets_.back() == nullptr) return;  // Out of memory; keep the original container.
  block->container = bitsets_.back().get();
  block->type = BITSET_CONTAINER_TYPE_CODE;
}

SlotFilter::Iterator::Iterator(const SlotFilter& filter, uint64_t slot_count)
    : filter_(filter), slot_count_(slot_count) {
  if (filter_.bitmap_ != nullptr) roaring_init_iterator(filter_.bitmap_, &iterator_);
}

size_t SlotFilter::Iterator::Next(size_t count_max, Slot* slots) {
  if (filter_.bitmap_ != nullptr) return NextFromBitmap(count_max, slots);
  size_t count = 0;
  while (count < count_max) {
    if (word_ == 0) {
      if (next_word_ * 64 >= slot_count_) break;
      word_ = filter_.live_.Word(next_word_++);
      if (next_word_ * 64 > slot_count_) word_ &= ~uint64_t{0} >> (next_word_ * 64 - slot_count_);
    }
    const auto first = static_cast<Slot>((next_word_ - 1) * 64);
    uint64_t word = word_;
    for (; word != 0 && count < count_max; word &= word - 1) {
      slots[count++] = first + static_cast<Slot>(std::countr_zero(word));
    }
    word_ = word;
  }
  return count;
}

size_t SlotFilter::Iterator::NextFromBitmap(size_t count_max, Slot* slots) {
  size_t count = 0;
  while (count == 0) {
    const uint32_t read =
        roaring_read_uint32_iterator(&iterator_, slots, static_cast<uint32_t>(count_max));
    for (uint32_t i = 0; i < read; ++i) {
      if (slots[i] >= slot_count_) return count;
      if (filter_.live_.Test(slots[i])) slots[count++] = slots[i];
    }
    if (read < count_max) break;
  }
  return count;
}

uint64_t SlotFilter::EstimateCount(uint64_t slot_count, uint64_t live_count) {
  if (!match_count_.has_value()) {
    const uint64_t all = bitmap_ != nullptr ? roaring_bitmap_get_cardinality(bitmap_) : live_count;
    if (predicate_ == nullptr) {
      match_count_ = all;
    } else {
      std::vector<Slot> passed;
      constexpr uint64_t kTries = kSelectivitySampleSize * kTriesPerSample;
      const size_t checked_count =
          bitmap_ != nullptr ? SampleBitmap(slot_count, kSelectivitySampleSize, kTries, &passed)
                             : SampleLive(slot_count, kSelectivitySampleSize, kTries, &passed);
      match_count_ = checked_count > 0 ? all * passed.size() / checked_count : 0;
    }
  }
  return std::min(*match_count_, live_count);
}

void SlotFilter::Sample(uint64_t slot_count, size_t count, uint64_t tries,
                        std::vector<Slot>* slots) {
  slots->clear();
  if (bitmap_ != nullptr) {
    SampleBitmap(slot_count, count, tries, slots);
  } else {
    SampleLive(slot_count, count, tries, slots);
  }
}

// Each attempt picks a random position in a random Roaring container, and tests the first slot of
// the bitmap at or after that position. The seed is deterministic, so repeating a search gives the
// same results.
size_t SlotFilter::SampleBitmap(uint64_t slot_count, size_t count, uint64_t tries,
                                std::vector<Slot>* slots) {
  const roaring_array_t& containers = bitmap_->high_low_container;
  if (containers.size == 0) return 0;
  Random random(slot_count);
  roaring_uint32_iterator_t iterator;
  roaring_init_iterator(bitmap_, &iterator);
  size_t checked_count = 0;
  for (uint64_t i = 0; i < tries && slots->size() < count; ++i) {
    if (!ChargeWork(work::kLookup)) break;
    const uint64_t container = random.Below(static_cast<uint64_t>(containers.size));
    const auto from = static_cast<uint32_t>(uint32_t{containers.keys[container]} << 16 |
                                            (random.Next() & 0xffff));
    if (!roaring_move_uint32_iterator_equalorlarger(&iterator, from)) continue;
    const Slot slot = iterator.current_value;
    ++checked_count;
    if (slot < slot_count && Passes(slot)) slots->push_back(slot);
  }
  return checked_count;
}

// Samples from all live (not deleted) slots. The first kRandomSamples attempts each pick a random
// slot. Later attempts test runs of kRun consecutive slots, on which the predicate is cheaper to
// evaluate.
size_t SlotFilter::SampleLive(uint64_t slot_count, size_t count, uint64_t tries,
                              std::vector<Slot>* slots) {
  constexpr uint64_t kRandomSamples = 1024;
  constexpr uint64_t kRun = 64;
  if (slot_count == 0) return 0;
  Random random(slot_count);
  size_t checked_count = 0;
  uint64_t position = 0;
  for (uint64_t i = 0; i < tries && slots->size() < count; ++i) {
    if (!ChargeWork(work::kLookup)) break;
    position = i < kRandomSamples || i % kRun == 0 ? random.Below(slot_count)
                                                   : (position + 1) % slot_count;
    const auto slot = static_cast<Slot>(position);
    if (!live_.Test(slot)) continue;
    ++checked_count;
    if (Passes(slot)) slots->push_back(slot);
  }
  return checked_count;
}

}  // namespace vectron::index
