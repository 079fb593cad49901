// Tests that deleted and replaced vectors are not returned, and that their slots and memory are
// reclaimed. A slot is the internal id of a vector. Consolidation removes deleted nodes
// (tombstones) from the graph and frees their slots.

#include <gtest/gtest.h>

#include <vector>

#include "base/runtime.h"
#include "index/hnsw/free_slots.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::ConsolidateAll;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::RecallAt10;
using testing::Replace;
using testing::SearchOrDie;
using testing::Vectors;

TEST(Deletion, DeletedVectorsAreNotFound) {
  const Vectors vectors = ClusteredVectors(2000, 16, 1);
  const auto index = MakeIndex({.dimension = 16});
  const auto slots = PutAll(*index, vectors);
  index->IndexPending(1500);
  for (size_t i = 0; i < vectors.size(); i += 2) index->Delete(slots[i]);
  EXPECT_EQ(index->Stats().live_count, 1000u);
  EXPECT_EQ(index->Stats().deleted_count, 1000u);
  EXPECT_EQ(index->Stats().unindexed_vector_count, 250u);
  EXPECT_EQ(ReasonOf(index->GetVector(slots[0]).status()), Reason::kPointNotFound);
  for (int round = 0; round < 2; ++round) {
    for (const auto& query : ClusteredVectors(50, 16, 2)) {
      const auto hits = SearchOrDie(*index, query, {});
      EXPECT_EQ(hits.size(), 10u);
      for (const Hit& hit : hits) EXPECT_EQ(hit.slot % 2, 1u);
    }
    EXPECT_GE(RecallAt10(*index, ClusteredVectors(50, 16, 2), 128), 0.97);
    IndexAll(*index);
    ConsolidateAll(*index);
    EXPECT_EQ(index->Stats().deleted_count, 0u);
  }
  size_t live = 0;
  index->ForEachLive([&](Slot slot, uint64_t label) {
    EXPECT_EQ(slot % 2, 1u);
    EXPECT_EQ(label, testing::LabelOf(slot));
    EXPECT_EQ(index->Label(slot), label);
    ++live;
  });
  EXPECT_EQ(live, 1000u);
}

// IndexPending also consolidates, so tombstones cannot accumulate even if there are always new
// vectors to index.
TEST(Deletion, ContinuousReplacementKeepsSlotCountBounded) {
  const auto index = MakeIndex({.dimension = 8});
  const Vectors vectors = ClusteredVectors(2000, 8, 1);
  auto slots = PutAll(*index, vectors);
  IndexAll(*index);
  for (int round = 0; round < 5; ++round) {
    for (size_t i = 0; i < vectors.size(); ++i) {
      Replace(*index, &slots[i], vectors[i], i);
      if (i % 64 == 0) index->IndexPending(64);
    }
  }
  IndexAll(*index);
  EXPECT_LE(index->Stats().slot_count, 2600u);
  EXPECT_GE(RecallAt10(*index, ClusteredVectors(50, 8, 2), 128), 0.97);
}

// Replacing all vectors faster than they are indexed temporarily doubles memory usage.
TEST(Deletion, ReleasesMemoryAfterPeak) {
  constexpr size_t kCount = 3 * FreeSlots::kGroupSlots;
  HnswOptions options = {.dimension = 8};
  options.m = 4;
  options.ef_construction = 16;
  const auto index = MakeIndex(options);
  const Vectors vectors = ClusteredVectors(kCount, 8, 1, 1);
  auto slots = PutAll(*index, vectors);
  IndexAll(*index);
  const uint64_t initial_bytes = index->Stats().memory_bytes;
  for (int round = 0; round < 3; ++round) {
    for (size_t i = 0; i < kCount; ++i) {
      Replace(*index, &slots[i], vectors[i], i);
    }
    EXPECT_GT(index->Stats().memory_bytes, initial_bytes * 3 / 2);
    IndexAll(*index);
    ConsolidateAll(*index);
    EXPECT_EQ(index->Stats().slot_count, 2 * kCount);
    EXPECT_LT(index->Stats().memory_bytes, initial_bytes * 3 / 2);
    for (size_t i = 0; i < kCount; i += 997) {
      ASSERT_EQ(index->GetVector(slots[i]).value(), vectors[i]);
    }
  }
  EXPECT_GE(RecallAt10(*index, ClusteredVectors(50, 8, 2, 1), 200), 0.97);
}

TEST(Deletion, FreesMemoryAndReusesSlots) {
  const HnswOptions options = {.runtime = &SystemRuntime(), .dimension = 2048};
  Hnsw index(options);
  const Vectors vectors = ClusteredVectors(256, options.dimension, 1);
  for (int round = 0; round < 2; ++round) {
    const auto slots = PutAll(index, vectors);
    EXPECT_EQ(index.Stats().cached_bytes, 256 * options.dimension * sizeof(float));
    for (size_t i = 0; i < slots.size(); ++i) {
      ASSERT_EQ(index.GetVector(slots[i]).value(), vectors[i]);
      index.Delete(slots[i]);
    }
    IndexAll(index);
    ConsolidateAll(index);
    EXPECT_EQ(index.Stats().cached_bytes, 0u);
  }
  EXPECT_EQ(index.Stats().slot_count, 256u);
}

TEST(Deletion, IndexWorksAfterDeletingEverything) {
  const auto index = MakeIndex({.dimension = 16});
  for (int round = 0; round < 3; ++round) {
    const auto slots = PutAll(*index, ClusteredVectors(500, 16, 1));
    IndexAll(*index);
    EXPECT_GE(RecallAt10(*index, ClusteredVectors(20, 16, 2), 200), 0.97);
    for (const Slot slot : slots) index->Delete(slot);
    EXPECT_TRUE(SearchOrDie(*index, ClusteredVectors(1, 16, 2)[0], {}).empty());
    if (round == 1) continue;  // Skip consolidation in one round.
    ConsolidateAll(*index);
    EXPECT_EQ(index->Stats().deleted_count, 0u);
  }
  EXPECT_LE(index->Stats().slot_count, 1500u);
}

// The deleted nodes are too few to trigger consolidation by their number alone. However, they are
// adjacent, so they fill the candidate list of nearby searches, which also triggers consolidation.
TEST(Deletion, ConsolidatesDeletedClusterThatObstructsSearches) {
  constexpr size_t kCount = 20'000;
  const auto index = MakeIndex({.dimension = 8, .m = 8, .ef_construction = 32});
  const Vectors vectors = ClusteredVectors(kCount, 8, 1);
  PutAll(*index, vectors);
  IndexAll(*index);
  // Test two cluster sizes. With 40 deleted nodes, a search reaches live nodes by increasing ef.
  for (const size_t deleted : {40, 1000}) {
    SearchOptions options;
    options.exact = true;
    options.k = static_cast<uint32_t>(deleted) + 10;
    const std::vector<Hit> nearest = SearchOrDie(*index, vectors[deleted], options);
    for (size_t i = 0; i < deleted; ++i) index->Delete(nearest[i].slot);
    ConsolidateAll(*index);
    EXPECT_EQ(index->Stats().deleted_count, deleted);

    options = {};
    options.effort = {.ef = 10};
    const std::vector<Hit> nearest_live(nearest.end() - 10, nearest.end());
    for (int i = 0; i < 5; ++i) {
      EXPECT_EQ(SearchOrDie(*index, vectors[deleted], options), nearest_live);
    }
    ConsolidateAll(*index);
    EXPECT_EQ(index->Stats().deleted_count, 0u);
    EXPECT_EQ(SearchOrDie(*index, vectors[deleted], {}).size(), nearest_live.size());
  }
}

// No neighbor list refers to an unindexed vector, so its slot can be freed without sweeping the
// graph.
TEST(Deletion, FreesUnindexedVectorsWithoutGraphSweep) {
  constexpr size_t kIndexedCount = 50'000;
  constexpr size_t kReplaced = 4'500;
  const auto index = MakeIndex({.dimension = 4, .m = 4, .ef_construction = 8});
  PutAll(*index, ClusteredVectors(kIndexedCount, 4, 1));
  IndexAll(*index);
  const Vectors vectors = ClusteredVectors(kReplaced, 4, 2);
  std::vector<Slot> slots = PutAll(*index, vectors);
  auto snapshot = index->TakeSnapshot();
  for (size_t i = 0; i < kReplaced; ++i) index->Delete(slots[i]);
  IndexAll(*index);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, kReplaced);  // Pinned by the snapshot.
  snapshot.reset();
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 0u);

  slots = PutAll(*index, vectors);
  EXPECT_EQ(index->Stats().slot_count, kIndexedCount + kReplaced);
  index->Delete(slots[7]);  // A single tombstone does not trigger consolidation.
  IndexAll(*index);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 1u);
  SearchOptions options;
  options.exact = true;
  EXPECT_EQ(SearchOrDie(*index, vectors[8], options)[0].slot, slots[8]);
}

TEST(Deletion, ReusesSlotsOnlyAfterConsolidation) {
  const auto index = MakeIndex({.dimension = 8});
  const auto slots = PutAll(*index, ClusteredVectors(100, 8, 1));
  IndexAll(*index);
  for (size_t i = 0; i < 50; ++i) index->Delete(slots[i]);
  EXPECT_EQ(*index->Put(std::vector<float>(8, 1.0f), 0), 100u);
  ConsolidateAll(*index);
  EXPECT_LT(*index->Put(std::vector<float>(8, 1.0f), 0), 50u);
}

TEST(Deletion, KeepsRecallAfterReplacingAllVectorsSeveralTimes) {
  const size_t count = 1500;
  Vectors vectors = ClusteredVectors(count, 32, 1);
  const auto index = MakeIndex({.dimension = 32});
  auto slots = PutAll(*index, vectors);
  IndexAll(*index);
  const Vectors queries = ClusteredVectors(100, 32, 99);
  const double recall = RecallAt10(*index, queries, 64);
  const uint64_t memory = index->Stats().memory_bytes;
  for (uint64_t round = 2; round < 7; ++round) {
    const Vectors replacements = ClusteredVectors(count, 32, round);
    for (size_t i = 0; i < count; ++i) {
      Replace(*index, &slots[i], replacements[i], i);
      if (i % 50 == 0) {
        IndexAll(*index);
        ConsolidateAll(*index);
      }
    }
  }
  IndexAll(*index);
  EXPECT_EQ(index->Stats().live_count, count);
  EXPECT_GE(RecallAt10(*index, queries, 64), recall - 0.01);
  EXPECT_LE(static_cast<double>(index->Stats().memory_bytes), 1.3 * static_cast<double>(memory));
}

// Clusters are connected by few links, which graph repair after deletions must preserve.
TEST(Deletion, KeepsRecallAfterReplacingClusters) {
  constexpr size_t kCount = 8000;
  constexpr uint32_t kDimension = 128;
  constexpr size_t kClusters = 16;
  const auto index = MakeIndex({.dimension = kDimension});
  auto slots = PutAll(*index, ClusteredVectors(kCount, kDimension, 1, kClusters));
  IndexAll(*index);
  const Vectors queries = ClusteredVectors(100, kDimension, 99, kClusters);
  const double recall = RecallAt10(*index, queries, 200);
  const Vectors replacements = ClusteredVectors(kCount, kDimension, 2, kClusters);
  for (size_t i = 0; i < kCount; ++i) {
    Replace(*index, &slots[i], replacements[i], i);
    if (i % 64 == 0) {
      IndexAll(*index);
      ConsolidateAll(*index);
    }
  }
  IndexAll(*index);
  EXPECT_GE(RecallAt10(*index, queries, 200), recall - 0.01);
}

}  // namespace
}  // namespace vectron::index
