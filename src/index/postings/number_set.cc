#include "index/postings/number_set.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace vectron::index {

Roaring MakeBitmap(std::vector<uint32_t> values) {
  if (values.empty()) return {};
  const auto [min, max] = std::minmax_element(values.begin(), values.end());
  const uint32_t first = *min;
  const size_t word_count = (*max - first) / 64 + 1;
  // Unless the values are sparse, setting their bits and reading them back is the faster sort.
  constexpr size_t kWordsPerValueMax = 16;
  if (word_count > values.size() * kWordsPerValueMax) {
    std::sort(values.begin(), values.end());
  } else if (!std::is_sorted(values.begin(), values.end())) {
    std::vector<uint64_t> words(word_count);
    for (const uint32_t value : values)
      words[(value - first) / 64] |= uint64_t{1} << ((value - first) % 64);
    size_t count = 0;
    for (size_t i = 0; i < word_count; ++i) {
      for (uint64_t bits = words[i]; bits != 0; bits &= bits - 1)
        values[count++] = first + static_cast<uint32_t>(64 * i + std::countr_zero(bits));
    }
    values.resize(count);
  }
  return Roaring(values.size(), values.data());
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

void NumberSet::Cursor::Start(Range range) {
  range_ = range;
  if (valid()) roaring_init_iterator(&range->second.roaring, &lows_);
}

}  // namespace vectron::index
