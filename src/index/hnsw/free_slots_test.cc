#include "index/hnsw/free_slots.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <set>

#include "base/random.h"

namespace vectron::index {
namespace {

// FreeSlots divides the slots (positions of vectors in the index) into fixed-size groups, and
// releases a group's memory when all of its slots are free.
constexpr uint64_t kGroups = 4;
constexpr uint64_t kBytesPerGroup = 1000;

class FreeSlotsTest : public ::testing::Test {
 protected:
  FreeSlots free_{[this](uint64_t first, uint64_t count) {
    EXPECT_EQ(count, FreeSlots::kGroupSlots);
    released_.push_back(first / FreeSlots::kGroupSlots);
    return kBytesPerGroup;
  }};
  std::vector<uint64_t> released_;
};

TEST_F(FreeSlotsTest, ReturnsEachSlotOnce) {
  EXPECT_EQ(free_.Take(), std::nullopt);
  free_.Add(std::vector<Slot>{70'000, 5, 3});
  std::set<Slot> allocated;
  for (int i = 0; i < 3; ++i) allocated.insert(free_.Take().value());
  EXPECT_EQ(allocated, (std::set<Slot>{3, 5, 70'000}));
  EXPECT_EQ(free_.Take(), std::nullopt);
  EXPECT_TRUE(released_.empty());
}

// Regardless of the order in which slots were freed, a few new vectors occupy only one group.
TEST_F(FreeSlotsTest, FewAllocationsUseOneGroup) {
  std::vector<Slot> slots(kGroups * FreeSlots::kGroupSlots);
  std::iota(slots.begin(), slots.end(), 0);
  Random random(1);
  for (size_t i = slots.size() - 1; i > 0; --i) std::swap(slots[i], slots[random.Below(i + 1)]);
  for (size_t first = 0; first < slots.size();) {
    const size_t count = std::min<size_t>(slots.size() - first, 1 + (slots.size() - first) / 3);
    free_.Add(std::span(slots).subspan(first, count));
    first += count;
  }
  EXPECT_EQ(released_.size(), kGroups);
  EXPECT_EQ(free_.released_bytes(), kGroups * kBytesPerGroup);
  for (int i = 0; i < 1000; ++i) ASSERT_TRUE(free_.Take().has_value());
  EXPECT_EQ(free_.released_bytes(), (kGroups - 1) * kBytesPerGroup);
  for (size_t i = 1000; i < slots.size(); ++i) ASSERT_TRUE(free_.Take().has_value());
  EXPECT_EQ(free_.released_bytes(), 0u);
  EXPECT_EQ(free_.Take(), std::nullopt);
}

TEST_F(FreeSlotsTest, PrefersPartlyUsedGroup) {
  std::vector<Slot> slots(FreeSlots::kGroupSlots);
  std::iota(slots.begin(), slots.end(), 0);
  free_.Add(slots);
  const Slot slot_in_used_group = 3 * FreeSlots::kGroupSlots + 7;
  free_.Add({&slot_in_used_group, 1});
  EXPECT_EQ(free_.Take(), slot_in_used_group);
  EXPECT_EQ(free_.released_bytes(), kBytesPerGroup);
  EXPECT_LT(free_.Take().value(), FreeSlots::kGroupSlots);
  EXPECT_EQ(free_.released_bytes(), 0u);
}

}  // namespace
}  // namespace vectron::index
