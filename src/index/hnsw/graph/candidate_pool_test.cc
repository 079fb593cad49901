#include "index/hnsw/graph/candidate_pool.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <limits>
#include <set>
#include <vector>

#include "base/random.h"

namespace vectron::index {
namespace {

// Draws from few distinct values to produce many ties.
float RandomDistance(Random& random) { return static_cast<float>(random.Below(40)); }

TEST(CandidatePool, PruneBeyondKeepsNearCandidates) {
  CandidatePool pool;
  pool.Reset(10);
  for (uint32_t i = 0; i < 6; ++i) pool.Insert(static_cast<float>(i), i);
  pool.PruneBeyond(2, 4.0f);
  EXPECT_EQ(pool.size(), 4u);
  pool.Shrink(2);
  EXPECT_TRUE(pool.full());
  EXPECT_EQ(pool.bound(), 3.0f);
  pool.PruneBeyond(2, 0.0f);
  EXPECT_EQ(pool.size(), 2u);
}

TEST(CandidatePool, KeepsTheNearestInOrder) {
  Random random(1);
  CandidatePool pool;
  for (const size_t capacity : {1, 2, 3, 10, 200}) {
    pool.Reset(capacity);
    EXPECT_EQ(pool.bound(), std::numeric_limits<float>::infinity());
    std::vector<Candidate> expected;
    for (uint32_t slot = 0; slot < 500; ++slot) {
      const Candidate candidate{RandomDistance(random), slot};
      // Candidates with equal distances stay in insertion order.
      const auto position = std::upper_bound(
          expected.begin(), expected.end(), candidate,
          [](const Candidate& a, const Candidate& b) { return a.distance < b.distance; });
      const auto index = static_cast<size_t>(position - expected.begin());
      expected.insert(position, candidate);
      if (expected.size() > capacity) expected.pop_back();
      EXPECT_EQ(pool.Insert(candidate.distance, slot), index < capacity);
      ASSERT_EQ(pool.size(), expected.size());
      EXPECT_EQ(pool.full(), expected.size() == capacity);
    }
    for (size_t i = 0; i < pool.size(); ++i) {
      EXPECT_EQ(pool[i].slot, expected[i].slot);
      EXPECT_EQ(pool[i].distance, expected[i].distance);
    }
    EXPECT_EQ(pool.bound(), expected.back().distance);
  }
}

TEST(CandidatePool, InsertUniqueRejectsExistingSlot) {
  CandidatePool pool;
  pool.Reset(100);
  for (uint32_t i = 0; i < 60; ++i) {
    EXPECT_TRUE(pool.InsertUnique(static_cast<float>(i % 7), i));
  }
  uint32_t slot = 0;
  // InsertUnique must also recognize a candidate that is marked as expanded.
  ASSERT_TRUE(pool.ExpandNext(&slot));
  for (uint32_t i = 0; i < 60; ++i) {
    EXPECT_FALSE(pool.InsertUnique(static_cast<float>(i % 7), i));
  }
  EXPECT_EQ(pool.size(), 60u);
}

TEST(CandidatePool, CopyFromKeepsNearestMatching) {
  CandidatePool searched;
  searched.Reset(100);
  for (uint32_t i = 0; i < 80; ++i) searched.Insert(static_cast<float>(80 - i), i);
  uint32_t slot = 0;
  // CopyFrom must also copy a candidate that is marked as expanded.
  ASSERT_TRUE(searched.ExpandNext(&slot));
  CandidatePool pool;
  pool.Reset(30);
  pool.Insert(0, 1'000);  // Discarded by CopyFrom.
  pool.CopyFrom(searched, [](uint32_t s) { return s % 2 == 1; });
  ASSERT_EQ(pool.size(), 30u);
  EXPECT_TRUE(pool.full());
  for (uint32_t i = 0; i < 30; ++i) EXPECT_EQ(pool[i].slot, 79 - 2 * i);
  EXPECT_FALSE(pool.Insert(100, 2'000));
  EXPECT_TRUE(pool.Insert(1.5, 2'000));
  EXPECT_EQ(pool[1].slot, 2'000u);
  // Copy fewer candidates than the pool held before.
  pool.CopyFrom(searched, [](uint32_t s) { return s >= 75; });
  ASSERT_EQ(pool.size(), 5u);
  EXPECT_TRUE(pool.Insert(100, 2'000));
  EXPECT_EQ(pool[5].slot, 2'000u);
}

TEST(CandidatePool, AcceptsInfiniteDistances) {
  constexpr float kFar = std::numeric_limits<float>::infinity();
  CandidatePool pool;
  pool.Reset(20);
  EXPECT_TRUE(pool.Insert(kFar, 1));
  EXPECT_TRUE(pool.Insert(1, 2));
  EXPECT_TRUE(pool.InsertUnique(kFar, 3));
  EXPECT_FALSE(pool.InsertUnique(kFar, 1));
  ASSERT_EQ(pool.size(), 3u);
  EXPECT_EQ(pool[0].slot, 2u);
  EXPECT_EQ(pool[1].slot, 1u);
  EXPECT_EQ(pool[2].slot, 3u);
}

TEST(CandidatePool, ExpandsEachCandidateOnceInPeekOrder) {
  Random random(3);
  CandidatePool pool;
  pool.Reset(50);
  std::set<uint32_t> expanded;
  uint32_t inserted = 0;
  for (;;) {
    for (int i = 0; i < 4 && inserted < 300; ++i) pool.Insert(RandomDistance(random), inserted++);
    std::vector<uint32_t> unexpanded;
    for (size_t i = 0; i < pool.size(); ++i) {
      if (!expanded.contains(pool[i].slot)) unexpanded.push_back(pool[i].slot);
    }
    for (const size_t count : {size_t{0}, size_t{1}, size_t{3}, size_t{1000}}) {
      std::vector<uint32_t> peeked;
      pool.PeekNext(count, [&](uint32_t slot) { peeked.push_back(slot); });
      std::vector<uint32_t> first(unexpanded.begin(),
                                  unexpanded.begin() + std::min(count, unexpanded.size()));
      EXPECT_EQ(peeked, first);
    }
    uint32_t slot = 0;
    const bool has_next = pool.ExpandNext(&slot);
    ASSERT_EQ(has_next, !unexpanded.empty());
    if (!has_next && inserted == 300) break;
    if (!has_next) continue;
    EXPECT_EQ(slot, unexpanded.front());
    EXPECT_TRUE(expanded.insert(slot).second);
  }
  EXPECT_GE(expanded.size(), 50u);
}

}  // namespace
}  // namespace vectron::index
