#include "base/interruptible_sort.h"

#include <gtest/gtest.h>

#include <numeric>

namespace vectron {
namespace {

// Returns the numbers from 0 to 99,999 in a fixed, shuffled order.
std::vector<uint64_t> ShuffledNumbers() {
  std::vector<uint64_t> numbers(100'000);
  for (size_t i = 0; i < numbers.size(); ++i) numbers[i] = i * 7'919 % numbers.size();
  return numbers;
}

// InterruptibleSort is a partial sort that counts ("charges") its work against the request's work
// budget.
TEST(InterruptibleSortTest, MovesSmallestElementsToFrontInOrder) {
  for (const size_t count : {0u, 10u, 20'000u, 50'000u, 50'001u, 100'000u}) {
    std::vector<uint64_t> numbers = ShuffledNumbers();
    ASSERT_TRUE(InterruptibleSort(&numbers, std::less<>(), count));
    numbers.resize(count);
    std::vector<uint64_t> expected(count);
    std::iota(expected.begin(), expected.end(), uint64_t{0});
    EXPECT_TRUE(numbers == expected) << count;
  }
}

TEST(InterruptibleSortTest, StopsSoonAfterCancellation) {
  std::atomic<bool> cancelled{false};
  Budget budget({.cancelled = &cancelled});
  const BudgetScope scope(&budget);
  std::vector<uint64_t> numbers = ShuffledNumbers();
  EXPECT_FALSE(InterruptibleSort(&numbers, [&](uint64_t a, uint64_t b) {
    cancelled = true;
    return a < b;
  }));
  EXPECT_FALSE(std::is_sorted(numbers.begin(), numbers.end()));
}

}  // namespace
}  // namespace vectron
