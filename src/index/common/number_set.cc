#include "index/common/number_set.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"

namespace vectron::index {

namespace {

// Sets the bits in containers for all values from `min` to `max`, and shrinks those that have few.
Roaring MakeDenseBitmap(const std::vector<uint32_t>& values, uint32_t min, uint32_t max) {
  const uint32_t first_key = min >> 16;
  std::vector<bitset_container_t*> bitsets((max >> 16) - first_key + 1);
  for (bitset_container_t*& bitset : bitsets) {
    bitset = bitset_container_create();
    VECTRON_CHECK(bitset != nullptr);
  }
  for (const uint32_t value : values)
    bitsets[(value >> 16) - first_key]->array[(value & 0xffff) / 64] |= uint64_t{1} << (value % 64);
  Roaring bitmap;
  roaring_array_t* const containers = &bitmap.roaring.high_low_container;
  auto key = static_cast<uint16_t>(first_key);
  for (bitset_container_t* const bitset : bitsets) {
    bitset->cardinality = bitset_container_compute_cardinality(bitset);
    if (bitset->cardinality > DEFAULT_MAX_SIZE) {
      ra_append(containers, key, bitset, BITSET_CONTAINER_TYPE_CODE);
    } else {
      if (bitset->cardinality > 0)
        ra_append(containers, key, array_container_from_bitset(bitset), ARRAY_CONTAINER_TYPE_CODE);
      bitset_container_free(bitset);
    }
    ++key;
  }
  return bitmap;
}

// Fills whole containers, which is several times as fast as Roaring's addMany.
Roaring MakeAscendingBitmap(const std::vector<uint32_t>& values) {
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

}  // namespace

Roaring MakeBitmap(std::vector<uint32_t> values) {
  if (std::adjacent_find(values.begin(), values.end(), std::greater_equal<>()) == values.end())
    return MakeAscendingBitmap(values);
  // With this many values for each container, setting their bits is faster than sorting them.
  constexpr size_t kDenseCountMin = 128;
  uint32_t min = UINT32_MAX;
  uint32_t max = 0;
  for (const uint32_t value : values) {
    min = std::min(min, value);
    max = std::max(max, value);
  }
  if (values.size() / kDenseCountMin > (max >> 16) - (min >> 16))
    return MakeDenseBitmap(values, min, max);
  std::sort(values.begin(), values.end());
  values.erase(std::unique(values.begin(), values.end()), values.end());
  return MakeAscendingBitmap(values);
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
