#include "index/hnsw/bulk/distance_matrix.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

// Uneven scales make the quantizer weight the dimensions. The dimension is odd, and neither the
// rows nor the columns fill a tile.
TEST(DistanceMatrix, ProductAgreesWithScorer) {
  for (const std::vector<float>& scales :
       {std::vector{1.0f}, std::vector{1.0f, 0.1f, 0.2f, 0.1f}}) {
    const auto index = testing::MakeIndex({.dimension = 37});
    testing::PutAll(*index, testing::ClusteredVectors(1100, 37, 1, 50, scales));
    index->IndexPending(1);  // Trains the quantizer.
    const IndexCore& core = index->core();
    const EpochManager::Guard guard = core.epochs.Enter();
    const Scorer scorer(core.space, core.codes.current(), /*read_error=*/nullptr);
    ASSERT_EQ(scorer.codes()->sq8->weights().empty(), scales.size() == 1);
    std::vector<Slot> columns(50);
    std::iota(columns.begin(), columns.end(), 100);
    const std::vector<Slot> rows = {7, 1000, 120, 3, 500};
    DistanceMatrix::Block block;
    DistanceMatrix(scorer, columns, 1 << 20).Compute(rows, 41, &block);
    PreparedQuery query;
    for (size_t r = 0; r < rows.size(); ++r) {
      scorer.PrepareNode(rows[r], &query);
      ASSERT_EQ(block.Row(r).size(), 41u);
      for (size_t c = 0; c < 41; ++c) {
        const float expected = scorer.Distance(query, columns[c]);
        EXPECT_NEAR(2 * block.Row(r)[c], expected, 1 + expected * 1e-6) << r << " " << c;
      }
    }
  }
}

// With 200 dimensions, the planes of a code are padded.
TEST(DistanceMatrix, ProductOfLowBitCodesAgreesWithScorer) {
  for (const Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    for (const uint32_t bits : {1, 2, 4}) {
      const auto index = testing::MakeIndex(
          {.dimension = 200, .metric = metric, .quantization = QuantizationOfBits(bits)});
      testing::PutAll(*index, testing::ClusteredVectors(1100, 200, 1));
      index->IndexPending(1);
      const IndexCore& core = index->core();
      const EpochManager::Guard guard = core.epochs.Enter();
      const Scorer scorer(core.space, core.codes.current(), /*read_error=*/nullptr);
      std::vector<Slot> columns(50);
      std::iota(columns.begin(), columns.end(), 100);
      const std::vector<Slot> rows = {7, 1000, 120, 3, 500};
      DistanceMatrix::Block product;
      DistanceMatrix::Block scored;
      DistanceMatrix(scorer, columns, 1 << 20).Compute(rows, 41, &product);
      DistanceMatrix(scorer, columns, 0).Compute(rows, 41, &scored);
      for (size_t r = 0; r < rows.size(); ++r) {
        const float largest = *std::max_element(scored.Row(r).begin(), scored.Row(r).end());
        for (size_t c = 0; c < 41; ++c) {
          EXPECT_NEAR(product.Row(r)[c], scored.Row(r)[c], 0.02 * largest)
              << MetricName(metric) << " " << bits << " " << r << " " << c;
        }
      }
    }
  }
}

TEST(FindLaneMinima, FindsFirstNearestColumnOfEachLane) {
  Random random(1);
  for (const size_t count : {1, 7, 16, 21, 1000}) {
    std::vector<float> distances(count);
    for (float& distance : distances) distance = static_cast<float>(random.Below(30));
    std::vector<Candidate> minima(16);
    FindLaneMinima(distances, minima);
    for (size_t lane = 0; lane < minima.size(); ++lane) {
      Slot expected = kNoSlot;
      for (size_t c = lane; c < count; c += minima.size()) {
        if (expected == kNoSlot || distances[c] < distances[expected]) expected = c;
      }
      ASSERT_EQ(minima[lane].slot, expected) << count << " " << lane;
      EXPECT_TRUE(expected == kNoSlot || minima[lane].distance == distances[expected]);
    }
  }
}

TEST(MoveNearestToFront, AgreesWithSorting) {
  Random random(1);
  for (const uint64_t value_count : {1, 5, 100'000}) {
    std::vector<Candidate> all(40);
    for (Slot i = 0; i < all.size(); ++i)
      all[i] = {static_cast<float>(random.Below(value_count)), i};
    std::vector<Candidate> sorted = all;
    std::sort(sorted.begin(), sorted.end(), Nearer);
    for (size_t count = 1; count <= all.size(); ++count) {
      std::vector<Candidate> nearest = all;
      MoveNearestToFront(nearest, count);
      nearest.resize(count);
      std::sort(nearest.begin(), nearest.end(), Nearer);
      for (size_t i = 0; i < count; ++i) ASSERT_EQ(nearest[i].slot, sorted[i].slot) << count;
    }
  }
}

}  // namespace
}  // namespace vectron::index
