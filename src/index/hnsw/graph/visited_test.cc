#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "base/random.h"
#include "index/hnsw/graph/lossy_visited_set.h"
#include "index/hnsw/graph/visited_set.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

std::vector<uint32_t> RandomSlots(size_t count, uint32_t below, uint64_t seed) {
  Random random(seed);
  std::vector<uint32_t> slots(count);
  for (uint32_t& slot : slots) slot = static_cast<uint32_t>(random.Below(below));
  return slots;
}

TEST(VisitedSet, TracksVisitedSlots) {
  constexpr uint32_t kSlots = 5000;
  VisitedSet visited;
  for (uint64_t round = 0; round < 5; ++round) {
    visited.Reset(kSlots);
    std::set<uint32_t> seen;
    // Reset clears only the touched words after a few inserts, and the whole bitmap after many.
    // Alternate between the two cases.
    for (const uint32_t slot : RandomSlots(round % 2 ? 10 : 4000, kSlots, round)) {
      EXPECT_EQ(visited.Contains(slot), seen.contains(slot));
      EXPECT_EQ(visited.Insert(slot), seen.insert(slot).second);
    }
  }
}

TEST(LossyVisitedSet, HasNoFalsePositives) {
  LossyVisitedSet visited;
  for (uint64_t round = 0; round < 5; ++round) {
    visited.Reset(16);
    std::set<uint32_t> seen;
    size_t evicted = 0;
    for (const uint32_t slot : RandomSlots(3000, 2000, round)) {
      const bool is_new = seen.insert(slot).second;
      const bool reported_new = visited.Insert(slot);
      if (is_new) {
        EXPECT_TRUE(reported_new);
      } else {
        evicted += reported_new;
      }
    }
    // Some slots must have been evicted, because more were inserted than the table can hold.
    EXPECT_GT(evicted, 0u);
  }
}

TEST(LossyVisitedSet, RetainsMostVisitedSlots) {
  LossyVisitedSet visited;
  for (const size_t ef : {16u, 50u, 200u, 1000u}) {
    visited.Reset(ef);
    const std::vector<uint32_t> slots =
        RandomSlots(20 * ef, uint32_t{1} << 31, static_cast<uint64_t>(ef));
    for (const uint32_t slot : slots) visited.Insert(slot);
    size_t retained = 0;
    for (const uint32_t slot : slots) retained += !visited.Insert(slot);
    EXPECT_GT(retained, slots.size() * 7 / 10) << ef;
  }
}

TEST(LossyVisitedSet, SizeScalesWithEf) {
  EXPECT_EQ(LossyVisitedSet::BytesOf(0), LossyVisitedSet::BytesOf(16));
  EXPECT_EQ(LossyVisitedSet::BytesOf(64), 64u * 64 * sizeof(uint32_t));
  EXPECT_EQ(LossyVisitedSet::BytesOf(65), 2 * LossyVisitedSet::BytesOf(64));
  // The table stops growing at ef = 65,536, so that a huge ef cannot exhaust memory.
  EXPECT_EQ(LossyVisitedSet::BytesOf(~size_t{0}), LossyVisitedSet::BytesOf(size_t{1} << 16));
}

// A search uses LossyVisitedSet only if that is smaller than a bitmap of all slots, so this test
// needs a large index.
TEST(LossyVisitedSet, SearchReturnsNoDuplicatesDespiteEvictions) {
  constexpr size_t kCount = 40'000;
  constexpr uint32_t kEf = 16;
  ASSERT_LT(LossyVisitedSet::BytesOf(kEf), kCount / 8);
  HnswOptions options;
  options.dimension = 8;
  options.m = 8;
  options.ef_construction = 40;
  const auto index = testing::MakeIndex(options);
  testing::Vectors vectors = testing::ClusteredVectors(kCount, options.dimension, 1);
  // Add identical vectors, which cannot be distinguished by distance.
  for (size_t i = 0; i + 1 < kCount; i += 10) vectors[i + 1] = vectors[i];
  testing::PutAll(*index, vectors);
  testing::IndexAll(*index);
  const testing::Vectors queries = testing::ClusteredVectors(100, options.dimension, 2);
  for (const auto& query : queries) {
    const auto hits = testing::SearchOrDie(*index, query, {.k = kEf, .effort = {.ef = kEf}});
    ASSERT_EQ(hits.size(), kEf);
    std::set<Slot> slots;
    for (const Hit& hit : hits) EXPECT_TRUE(slots.insert(hit.slot).second);
  }
  EXPECT_GE(testing::RecallAt10(*index, queries, kEf), 0.8);
}

}  // namespace
}  // namespace vectron::index
