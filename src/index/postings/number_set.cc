#include "index/postings/number_set.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <utility>

#include "base/check.h"

namespace vectron::index {

namespace {

// Sorts values that are not in order, and removes duplicates.
void SortUnique(std::vector<uint32_t>* values) {
  const auto [min, max] = std::minmax_element(values->begin(), values->end());
  const uint32_t first = *min;
  const size_t word_count = (*max - first) / 64 + 1;
  // Unless the values are sparse, setting their bits and reading them back is the faster sort.
  constexpr size_t kWordsPerValueMax = 16;
  if (word_count > values->size() * kWordsPerValueMax) {
    std::sort(values->begin(), values->end());
    values->erase(std::unique(values->begin(), values->end()), values->end());
    return;
  }
  std::vector<uint64_t> words(word_count);
  for (const uint32_t value : *values)
    words[(value - first) / 64] |= uint64_t{1} << ((value - first) % 64);
  size_t count = 0;
  for (size_t i = 0; i < word_count; ++i) {
    for (uint64_t bits = words[i]; bits != 0; bits &= bits - 1)
      (*values)[count++] = first + static_cast<uint32_t>(64 * i + std::countr_zero(bits));
  }
  values->resize(count);
}

}  // namespace

// Fills whole containers, which is several times as fast as Roaring's addMany.
Roaring MakeBitmap(std::vector<uint32_t> values) {
  if (std::adjacent_find(values.begin(), values.end(), std::greater_equal<>()) != values.end())
    SortUnique(&values);
  Roaring bitmap;
  for (auto begin = values.begin(); begin != values.end();) {
    const auto end = std::upper_bound(begin, values.end(), *begin | 0xffff);
    const auto count = static_cast<int32_t>(end - begin);
    array_container_t* const array = array_container_create_given_capacity(count);
    VECTRON_CHECK(array != nullptr);
    std::transform(begin, end, array->array, [](uint32_t v) { return static_cast<uint16_t>(v); });
    array->cardinality = count;
    void* container = array;
    if (count > DEFAULT_MAX_SIZE) {
      container = bitset_container_from_array(array);
      array_container_free(array);
    }
    ra_append(&bitmap.roaring.high_low_container, static_cast<uint16_t>(*begin >> 16), container,
              count > DEFAULT_MAX_SIZE ? BITSET_CONTAINER_TYPE_CODE : ARRAY_CONTAINER_TYPE_CODE);
    begin = end;
  }
  return bitmap;
}

NumberSet::NumberSet(uint32_t range, Roaring lows) {
  if (!lows.isEmpty()) ranges_.emplace(range, std::move(lows));
}

NumberSet NumberSet::Of(const std::vector<Number>& numbers) {
  std::map<uint32_t, std::vector<uint32_t>> lows;
  for (const Number number : numbers) lows[RangeOf(number)].push_back(LowOf(number));
  NumberSet set;
  for (auto& [range, values] : lows) set.ranges_.emplace(range, MakeBitmap(std::move(values)));
  return set;
}

NumberSet NumberSet::Between(Number begin, Number end) {
  NumberSet set;
  while (begin < end) {
    const Number range_begin = NumberAt(RangeOf(begin), 0);
    const uint64_t low_end = std::min(end - range_begin, uint64_t{1} << 32);
    set.ranges_[RangeOf(begin)].addRange(LowOf(begin), low_end);
    begin = range_begin + low_end;
  }
  return set;
}

uint64_t NumberSet::size() const {
  uint64_t count = 0;
  for (const auto& [range, lows] : ranges_) count += lows.cardinality();
  return count;
}

size_t NumberSet::memory_bytes() const {
  size_t bytes = 0;
  for (const auto& [range, lows] : ranges_) bytes += lows.getSizeInBytes();
  return bytes;
}

NumberSet& NumberSet::operator|=(const NumberSet& other) {
  for (const auto& [range, lows] : other.ranges_) ranges_[range] |= lows;
  return *this;
}

NumberSet& NumberSet::operator&=(const NumberSet& other) { return *this = *this & other; }

NumberSet operator&(const NumberSet& a, const NumberSet& b) {
  NumberSet common;
  for (const auto& [range, lows] : a.ranges_) {
    if (const Roaring* const other = b.Lows(range)) common.ranges_.emplace(range, lows & *other);
  }
  common.DropEmptyRanges();
  return common;
}

NumberSet& NumberSet::operator-=(const NumberSet& other) {
  for (auto& [range, lows] : ranges_) {
    if (const Roaring* const removed = other.Lows(range)) lows -= *removed;
  }
  DropEmptyRanges();
  return *this;
}

void NumberSet::Optimize() {
  for (auto& [range, lows] : ranges_) lows.runOptimize();
}

void NumberSet::DropEmptyRanges() {
  std::erase_if(ranges_, [](const auto& entry) { return entry.second.isEmpty(); });
}

void NumberSet::Cursor::Seek(Number number) {
  Start(set_.ranges_.lower_bound(RangeOf(number)));
  if (valid() && this->number() < number &&
      !roaring_move_uint32_iterator_equalorlarger(&lows_, LowOf(number))) {
    Start(std::next(range_));
  }
}

std::span<uint32_t> NumberSet::Cursor::Read(std::span<uint32_t> buffer) {
  const uint32_t count =
      roaring_read_uint32_iterator(&lows_, buffer.data(), static_cast<uint32_t>(buffer.size()));
  if (!lows_.has_value) Start(std::next(range_));
  return buffer.first(count);
}

void NumberSet::Cursor::Start(Range range) {
  range_ = range;
  if (valid()) roaring_init_iterator(&range->second.roaring, &lows_);
}

}  // namespace vectron::index
