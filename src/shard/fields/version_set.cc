#include "shard/fields/version_set.h"

#include <algorithm>
#include <bit>

namespace vectron::shard {

::Roaring MakeVersionSet(std::vector<uint32_t> numbers) {
  // Up to this many numbers are sorted with std::sort. More are sorted by setting their bits in a
  // bitset and reading the bits back in order.
  constexpr size_t kSortCountMax = 1'024;
  if (numbers.size() <= kSortCountMax) {
    std::sort(numbers.begin(), numbers.end());
  } else {
    std::vector<uint64_t> bits(*std::max_element(numbers.begin(), numbers.end()) / 64 + 1);
    for (const uint32_t number : numbers) bits[number / 64] |= uint64_t{1} << (number % 64);
    numbers.clear();
    for (size_t i = 0; i < bits.size(); ++i) {
      for (uint64_t remaining = bits[i]; remaining != 0; remaining &= remaining - 1) {
        numbers.push_back(static_cast<uint32_t>(64 * i) +
                          static_cast<uint32_t>(std::countr_zero(remaining)));
      }
    }
  }
  return ::Roaring(numbers.size(), numbers.data());
}

}  // namespace vectron::shard
