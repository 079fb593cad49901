#include "index/graph/landmarks.h"

#include <gtest/gtest.h>

namespace vectron::index {
namespace {

TEST(Landmarks, AreTheFarthestInOrder) {
  constexpr uint32_t kCount = 10'007;  // Prime, so that the loop visits a permutation.
  Landmarks landmarks;
  for (uint32_t i = 0; i < kCount; ++i) {
    const uint32_t slot = i * 7'919 % kCount;
    landmarks.Offer({static_cast<float>(slot), slot});
  }
  ASSERT_EQ(landmarks.size(), Landmarks::kCountMax);
  for (size_t rank = 0; rank < landmarks.size(); ++rank) {
    ASSERT_EQ(landmarks[rank].slot, kCount - 1 - rank);
  }
}

TEST(Landmarks, HaveANodeOnceAndLoseTheDoomed) {
  Landmarks landmarks;
  for (const Candidate node : {Candidate{3, 1}, {2, 2}, {1, 3}, {9, 3}, {0, 3}})
    landmarks.Offer(node);
  SlotBitmap doomed;
  ASSERT_TRUE(doomed.Reserve(4));
  doomed.Set(1);
  landmarks.Remove(doomed);
  ASSERT_EQ(landmarks.size(), 2u);
  EXPECT_EQ(landmarks[0].slot, 3u);
  EXPECT_EQ(landmarks[1].slot, 2u);
}

}  // namespace
}  // namespace vectron::index
