#include "index/graph/entry_points.h"

#include <gtest/gtest.h>

namespace vectron::index {
namespace {

TEST(EntryPointSet, KeepsHighestInDescendingOrder) {
  constexpr uint32_t kCount = 10'007;  // Prime, so that the loop visits a permutation.
  EntryPointSet entry_points;
  for (uint32_t i = 0; i < kCount; ++i) {
    const uint32_t slot = i * 7'919 % kCount;
    entry_points.Offer({static_cast<float>(slot), slot});
  }
  ASSERT_EQ(entry_points.size(), EntryPointSet::kCountMax);
  for (size_t rank = 0; rank < entry_points.size(); ++rank) {
    ASSERT_EQ(entry_points[rank].slot, kCount - 1 - rank);
  }
}

TEST(EntryPointSet, DeduplicatesAndRemovesNodes) {
  EntryPointSet entry_points;
  for (const Candidate node : {Candidate{3, 1}, {2, 2}, {1, 3}, {9, 3}, {0, 3}})
    entry_points.Offer(node);
  SlotBitmap removing;
  ASSERT_TRUE(removing.Reserve(4));
  removing.Set(1);
  entry_points.Remove(removing);
  ASSERT_EQ(entry_points.size(), 2u);
  EXPECT_EQ(entry_points[0].slot, 3u);
  EXPECT_EQ(entry_points[1].slot, 2u);
}

}  // namespace
}  // namespace vectron::index
