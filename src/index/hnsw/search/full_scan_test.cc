// Tests that small indexes return exact results for any data, including with filters and
// pagination.

#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <cmath>
#include <set>

#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using testing::CreateOrDie;
using testing::IndexAll;
using testing::SearchOrDie;
using testing::SyntheticDataset;
using testing::Vectors;

// Returns the expected top k, computed by calling Distance for each matching slot.
std::vector<Hit> ExpectedHits(const Hnsw& index, std::span<const float> query, size_t k,
                              const std::function<bool(Slot)>& passes = {}) {
  const Metric metric = index.options().metric;
  std::vector<Hit> all;
  index.ForEachLive([&](Slot slot, uint64_t label) {
    if (!passes || passes(slot)) all.push_back({slot, *index.Distance(query, slot), label});
  });
  std::sort(all.begin(), all.end(), [&](const Hit& a, const Hit& b) {
    const float a_score = ScoreOf(metric, a.distance);
    const float b_score = ScoreOf(metric, b.distance);
    return a_score != b_score ? IsBetterScore(metric, a_score, b_score) : a.label < b.label;
  });
  all.resize(std::min(all.size(), k));
  return all;
}

SearchOptions OptionsWithLabelOrder(uint32_t k) {
  SearchOptions options{.k = k};
  options.label_less = std::less<>();
  return options;
}

struct Case {
  std::string_view kind;
  Quantization quantization;
};

class SmallIndex : public ::testing::TestWithParam<Case> {};

std::vector<Case> Cases() {
  std::vector<Case> cases;
  for (const testing::DatasetGenerator& kind : testing::DatasetGenerators()) {
    for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
      cases.push_back({kind.name, quantization});
    }
  }
  return cases;
}

INSTANTIATE_TEST_SUITE_P(FullScan, SmallIndex, ::testing::ValuesIn(Cases()), [](const auto& info) {
  std::string name(info.param.kind);
  std::erase(name, '-');
  return name + "_" + std::string(QuantizationName(info.param.quantization));
});

TEST_P(SmallIndex, ReturnsExactResults) {
  const SyntheticDataset data = *testing::GenerateDataset(GetParam().kind, 2000, 10, 11);
  const auto index = CreateOrDie({.dimension = static_cast<uint32_t>(data.dimension),
                                  .metric = data.metric,
                                  .quantization = GetParam().quantization,
                                  .m = 4,
                                  .ef_construction = 8});
  // The labels (external ids) are in a different order than the slots (positions in the index). The
  // last vectors are not added to the graph.
  for (size_t i = 0; i < data.count(); ++i) {
    ASSERT_TRUE(index->Put(data.Row(i), i * 997 % 2000).ok());
    if (i == 1800) IndexAll(*index);
  }
  for (Slot slot = 0; slot < 2000; slot += 7) index->Delete(slot);
  const auto passes = [](Slot slot) { return slot % 10 < 3; };
  roaring_bitmap_t* slots = roaring_bitmap_create();
  for (Slot slot = 0; slot < 2000; ++slot) {
    if (passes(slot)) roaring_bitmap_add(slots, slot);
  }
  const auto compare = [&](std::span<const float> query) {
    for (const uint32_t k : {1u, 10u, 300u}) {
      SearchOptions options = OptionsWithLabelOrder(k);
      const std::vector<float> vector(query.begin(), query.end());
      EXPECT_EQ(SearchOrDie(*index, vector, options), ExpectedHits(*index, query, k));
      const auto expected = ExpectedHits(*index, query, k, passes);
      options.filter = passes;
      EXPECT_EQ(SearchOrDie(*index, vector, options), expected);
      options.filter = nullptr;
      options.filter_slots = slots;
      EXPECT_EQ(SearchOrDie(*index, vector, options), expected);
    }
  };
  for (size_t i = 0; i < 10; ++i) compare(data.Query(i));
  for (size_t i = 0; i < 10; ++i) compare(data.Row(i * 199));
  for (const uint32_t row : data.outliers) compare(data.Row(row));
  roaring_bitmap_free(slots);
}

// Paging with separate searches returns every vector exactly once, in order.
TEST_P(SmallIndex, PaginatesAfterLastHit) {
  const SyntheticDataset data = *testing::GenerateDataset(GetParam().kind, 500, 1, 12);
  const auto index = CreateOrDie({.dimension = static_cast<uint32_t>(data.dimension),
                                  .metric = data.metric,
                                  .quantization = GetParam().quantization});
  for (size_t i = 0; i < data.count(); ++i) {
    ASSERT_TRUE(index->Put(data.Row(i), i * 97 % 500).ok());
  }
  IndexAll(*index);
  const std::vector<float> query(data.Query(0).begin(), data.Query(0).end());
  SearchOptions options = OptionsWithLabelOrder(70);
  std::vector<Hit> all;
  for (;;) {
    const auto page = SearchOrDie(*index, query, options);
    all.insert(all.end(), page.begin(), page.end());
    if (page.size() < options.k) break;
    const uint64_t last = page.back().label;
    options.after = {.score = ScoreOf(data.metric, page.back().distance),
                     .is_label_after = [last](uint64_t label) { return last < label; }};
  }
  EXPECT_EQ(all, ExpectedHits(*index, query, 500));
}

// Some vectors are far outside the value ranges that the scalar quantizer was trained on, so their
// codes are clipped.
TEST(FullScan, FindsVectorsWithClippedCodes) {
  for (const Metric metric : kMetrics) {
    Vectors vectors = testing::ClusteredVectors(1500, 24, 1);
    const auto index = CreateOrDie({.dimension = 24, .metric = metric});
    testing::PutAll(*index, vectors);
    IndexAll(*index);
    Random random(3);
    for (size_t i = 0; i < 200; ++i) {
      for (float& x : vectors[i]) x *= static_cast<float>(std::exp(3 * random.Uniform()));
      ASSERT_TRUE(index->Put(vectors[i], 1500 + i).ok());
    }
    for (size_t i = 0; i < 200; i += 9) {
      EXPECT_EQ(SearchOrDie(*index, vectors[i], OptionsWithLabelOrder(10)),
                ExpectedHits(*index, vectors[i], 10))
          << MetricName(metric);
    }
  }
}

TEST(FullScan, EvaluatesPredicateOnlyForNearestCandidates) {
  const auto index = CreateOrDie({.dimension = 16});
  testing::PutAll(*index, testing::ClusteredVectors(5000, 16, 1));
  IndexAll(*index);
  size_t checked = 0;
  SearchOptions options = OptionsWithLabelOrder(10);
  options.filter = [&](Slot slot) {
    ++checked;
    return slot % 2 == 0;
  };
  EXPECT_EQ(SearchOrDie(*index, testing::ClusteredVectors(1, 16, 2)[0], options).size(), 10u);
  EXPECT_LT(checked, 500u);
}

// An index of this size is still below the default full-scan threshold, so results are exact.
TEST(FullScan, ScansIndexOfTwentyThousandVectors) {
  const SyntheticDataset data = *testing::GenerateDataset("rare-topic", 20'000, 1, 5);
  const auto index = CreateOrDie({.dimension = static_cast<uint32_t>(data.dimension),
                                  .metric = data.metric,
                                  .m = 4,
                                  .ef_construction = 8});
  for (size_t i = 0; i < data.count(); ++i) ASSERT_TRUE(index->Put(data.Row(i), i).ok());
  IndexAll(*index);
  for (const uint32_t row : data.outliers) {
    const std::vector<float> vector(data.Row(row).begin(), data.Row(row).end());
    EXPECT_EQ(SearchOrDie(*index, vector, {.k = 1})[0].label, row);
  }
}

TEST(NumericRange, RanksCorrectlyAtExtremeMagnitudes) {
  for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
    for (const float size : {1e-36f, 1e-30f, 1e-25f, 1e-10f, 1.0f, 1e15f, 1e25f, 1e35f}) {
      const auto index = testing::MakeIndex({.dimension = 3, .quantization = quantization});
      constexpr size_t kCount = 1200;
      for (size_t i = 0; i < kCount; ++i) {
        const auto x = static_cast<float>(i * 7 % kCount + 1);
        ASSERT_TRUE(index->Put(std::vector<float>{x * size, 0, -x * size}, i * 7 % kCount).ok());
      }
      IndexAll(*index);
      const auto hits = SearchOrDie(*index, {0, 0, 0}, {.k = 20, .effort = {.ef = 100}});
      ASSERT_EQ(hits.size(), 20u);
      for (size_t i = 0; i < hits.size(); ++i) {
        EXPECT_EQ(hits[i].label, i) << size;
        const double truth = std::sqrt(2.0) * static_cast<double>(i + 1) * size;
        EXPECT_NEAR(ScoreOf(Metric::kL2, hits[i].distance) / truth, 1, 1e-5) << size;
      }
    }
  }
}

TEST(NumericRange, CosineStaysWithinUnitRange) {
  const auto index = CreateOrDie({.dimension = 50, .metric = Metric::kCosine});
  Vectors vectors = testing::ClusteredVectors(1000, 50, 1);
  for (size_t i = 0; i < 500; ++i) {
    vectors[500 + i] = vectors[i];
    for (float& x : vectors[500 + i]) x *= -3.7f;
  }
  testing::PutAll(*index, vectors);
  for (size_t i = 0; i < 500; ++i) {
    const auto hits = SearchOrDie(*index, vectors[i], {.k = 1000});
    ASSERT_EQ(hits.size(), 1000u);
    EXPECT_EQ(ScoreOf(Metric::kCosine, hits.front().distance), 1.0f);
    EXPECT_EQ(hits.front().slot, i);
    const float lowest = ScoreOf(Metric::kCosine, hits.back().distance);
    EXPECT_GE(lowest, -1);
    EXPECT_NEAR(lowest, -1, 1e-6);
  }
}

}  // namespace
}  // namespace vectron::index
