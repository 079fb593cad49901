#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/budget.h"

namespace vectron {

// An interruptible std::partial_sort. It sorts in steps and charges the cost of each step to the
// current request's work budget, which limits the CPU work of that request (see ChargeWork).
// Returns false if the request exceeds that budget, is cancelled or times out. The elements are
// then left in an unspecified order.
template <typename Iterator, typename Less>
bool InterruptibleSort(Iterator first, Iterator middle, Iterator last, const Less& less) {
  constexpr ptrdiff_t kElementsPerStepMax = 16'384;
  if (first >= middle) return true;
  if (!ChargeWork(static_cast<uint64_t>(last - first) * work::kStep)) return false;
  if (middle - first <= kElementsPerStepMax) {
    middle == last ? std::sort(first, last, std::cref(less))
                   : std::partial_sort(first, middle, last, std::cref(less));
    return true;
  }
  const Iterator median = first + (last - first) / 2;
  std::nth_element(first, median, last, std::cref(less));
  return InterruptibleSort(first, std::min(middle, median), median, less) &&
         InterruptibleSort(median + 1, middle, last, less);
}

// Moves the `count` smallest items to the front, in order. By default it sorts all of them.
template <typename T, typename Less>
bool InterruptibleSort(std::vector<T>* items, const Less& less, size_t count = SIZE_MAX) {
  const auto sorted_count = static_cast<ptrdiff_t>(std::min(count, items->size()));
  return InterruptibleSort(items->begin(), items->begin() + sorted_count, items->end(), less);
}

}  // namespace vectron
