#include "index/hnsw/graph/entry_points.h"

#include <gtest/gtest.h>

namespace vectron::index {
namespace {

TEST(EntryPointSet, KeepsHighestScoringNodesInDescendingOrder) {
  // kCount is prime, so the loop offers each slot (graph node id) once, in a scrambled order.
  constexpr uint32_t kCount = 10'007;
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
  // Each candidate is {score, slot}. Slot 3 is offered three times and keeps its highest score.
  for (const Candidate node : {Candidate{3, 1}, {2, 2}, {1, 3}, {9, 3}, {0, 3}})
    entry_points.Offer(node);
  SlotBitmap slots_to_remove;
  ASSERT_TRUE(slots_to_remove.Reserve(4));
  slots_to_remove.Set(1);
  entry_points.Remove(slots_to_remove);
  ASSERT_EQ(entry_points.size(), 2u);
  EXPECT_EQ(entry_points[0].slot, 3u);
  EXPECT_EQ(entry_points[1].slot, 2u);
}

}  // namespace
}  // namespace vectron::index
