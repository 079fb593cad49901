#include "index/hnsw/hnsw.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cfloat>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <limits>
#include <numeric>
#include <set>
#include <utility>

#include "base/budget.h"
#include "base/random.h"
#include "base/runtime.h"
#include "index/common/search_trace.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ByteVectors;
using testing::ClusteredVectors;
using testing::ConsolidateAll;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::RecallAt10;
using testing::SearchOrDie;
using testing::TrueDistance;
using testing::Vectors;

constexpr float kInfinity = std::numeric_limits<float>::infinity();
constexpr float kNan = std::numeric_limits<float>::quiet_NaN();

HnswOptions OptionsOf(uint32_t dimension, Metric metric = Metric::kL2,
                      Quantization quantization = Quantization::kSq8) {
  HnswOptions options{.runtime = &SystemRuntime()};
  options.dimension = dimension;
  options.metric = metric;
  options.quantization = quantization;
  return options;
}

struct Config {
  Metric metric;
  Quantization quantization;
};

class IndexConfigTest : public ::testing::TestWithParam<Config> {
 protected:
  HnswOptions Options(uint32_t dimension) const {
    return OptionsOf(dimension, GetParam().metric, GetParam().quantization);
  }
};

INSTANTIATE_TEST_SUITE_P(Index, IndexConfigTest,
                         ::testing::Values(Config{Metric::kL2, Quantization::kSq8},
                                           Config{Metric::kL2, Quantization::kNone},
                                           Config{Metric::kCosine, Quantization::kSq8},
                                           Config{Metric::kCosine, Quantization::kNone},
                                           Config{Metric::kDot, Quantization::kSq8},
                                           Config{Metric::kDot, Quantization::kNone},
                                           Config{Metric::kManhattan, Quantization::kSq8},
                                           Config{Metric::kManhattan, Quantization::kNone}),
                         [](const auto& info) {
                           return std::string(MetricName(info.param.metric)) + "_" +
                                  std::string(QuantizationName(info.param.quantization));
                         });

TEST_P(IndexConfigTest, HasHighRecall) {
  const auto index = MakeIndex(Options(48));
  PutAll(*index, ClusteredVectors(2500, 48, 1));
  IndexAll(*index);
  EXPECT_EQ(index->Stats().unindexed_vector_count, 0u);
  EXPECT_GE(RecallAt10(*index, ClusteredVectors(100, 48, 2), 128), 0.97);
}

TEST_P(IndexConfigTest, FindsVectorsNotYetInGraph) {
  const auto index = MakeIndex(Options(20));
  PutAll(*index, ClusteredVectors(500, 20, 1));
  // Add only some of the vectors to the graph.
  EXPECT_EQ(index->IndexPending(100), 100u);
  EXPECT_EQ(index->Stats().unindexed_vector_count, 400u);
  EXPECT_GE(RecallAt10(*index, ClusteredVectors(50, 20, 2), 300), 0.999);
}

TEST_P(IndexConfigTest, ReturnsExactFloatDistances) {
  const Vectors vectors = ClusteredVectors(300, 33, 1);
  const auto index = MakeIndex(Options(33));
  const auto slots = PutAll(*index, vectors);
  IndexAll(*index);
  for (const auto& query : ClusteredVectors(20, 33, 2)) {
    float last = -kInfinity;
    for (const Hit& hit : SearchOrDie(*index, query, {})) {
      const double truth = TrueDistance(GetParam().metric, query, vectors[hit.slot]);
      EXPECT_NEAR(hit.distance, truth, 1e-4 * (1 + std::abs(truth)));
      EXPECT_EQ(*index->Distance(query, hit.slot), hit.distance);
      EXPECT_EQ(hit.label, testing::LabelOf(hit.slot));
      EXPECT_GE(hit.distance, last);
      last = hit.distance;
    }
  }
}

TEST_P(IndexConfigTest, GetVectorIsBitExact) {
  Vectors vectors = ClusteredVectors(50, 7, 1);
  vectors[3] = {1e-30f, -0.0f, FLT_MIN, 3e38f, -3e38f, 0.1f, 1.0f};
  const auto index = MakeIndex(Options(7));
  const auto slots = PutAll(*index, vectors);
  IndexAll(*index);
  for (size_t i = 0; i < vectors.size(); ++i) {
    const auto stored = index->GetVector(slots[i]);
    ASSERT_TRUE(stored.ok());
    EXPECT_EQ(std::memcmp(stored->data(), vectors[i].data(), 7 * sizeof(float)), 0);
  }
}

TEST_P(IndexConfigTest, FiltersAtEverySelectivity) {
  const Vectors vectors = ClusteredVectors(3000, 24, 1);
  const auto index = MakeIndex(Options(24));
  PutAll(*index, vectors);
  IndexAll(*index);
  for (const Slot modulus : {1u, 2u, 10u, 100u, 1000u, 3000u}) {
    size_t expected_count = 0;
    size_t found = 0;
    for (const auto& query : ClusteredVectors(30, 24, 2)) {
      SearchOptions options;
      options.effort = {.ef = 128};
      options.filter = [&](Slot slot) { return slot % modulus == 0; };
      const auto hits = SearchOrDie(*index, query, options);
      options.exact = true;
      const auto truth = SearchOrDie(*index, query, options);
      ASSERT_EQ(truth.size(), std::min<size_t>(10, (3000 + modulus - 1) / modulus));
      ASSERT_EQ(hits.size(), truth.size());
      for (const Hit& hit : hits) {
        EXPECT_EQ(hit.slot % modulus, 0u);
        ++expected_count;
        found += std::ranges::contains(truth, hit);
      }
    }
    EXPECT_GE(static_cast<double>(found), 0.95 * static_cast<double>(expected_count)) << modulus;
  }
}

TEST_P(IndexConfigTest, SurvivesExtremeComponents) {
  const auto index = MakeIndex(Options(4));
  const Vectors vectors = {{3.4e38f, -3.4e38f, 3.4e38f, 1},
                           {-3.4e38f, 3.4e38f, 1, 3.4e38f},
                           {1e-45f, 0, 0, 0},
                           {1, 1, 1, 1},
                           {1e-30f, 1e30f, -1e30f, 1e-30f},
                           {-1, -1, -1, -1},
                           {3.4e38f, 3.4e38f, 3.4e38f, 3.4e38f}};
  PutAll(*index, vectors);
  IndexAll(*index);
  for (const auto& query : vectors) {
    for (const bool exact : {false, true}) {
      SearchOptions options;
      options.exact = exact;
      const auto hits = SearchOrDie(*index, query, options);
      ASSERT_EQ(hits.size(), vectors.size());
      for (const Hit& hit : hits) EXPECT_TRUE(std::isfinite(hit.distance));
    }
  }
}

// The 8-bit codes are lossless while all components are bytes, so the search can skip rescoring.
// Adding a non-integer vector makes the codes lossy. Scores must be exact in both states.
TEST(Index, IntegerVectorScoresStayExactWhenMixedWithFloats) {
  const Vectors vectors = ByteVectors(1100, 300, 1);
  for (const Metric metric : {Metric::kL2, Metric::kManhattan}) {
    const auto index = MakeIndex(OptionsOf(300, metric));
    PutAll(*index, vectors);
    IndexAll(*index);
    Vectors queries = ByteVectors(10, 300, 2);
    queries.push_back(queries[0]);
    queries.back()[7] += 0.25f;
    queries.push_back(std::vector<float>(300, -300.0f));  // Squared distances exceed 2^24.
    const auto check = [&] {
      for (const auto& query : queries) {
        for (const Hit& hit : SearchOrDie(*index, query, {})) {
          EXPECT_EQ(hit.distance, *index->Distance(query, hit.slot));
          EXPECT_FLOAT_EQ(hit.distance, static_cast<float>(TrueDistance(
                                            metric, query, *index->GetVector(hit.slot))));
        }
      }
    };
    check();
    std::vector<float> between = queries[0];
    for (float& x : between) x += 0.5f;
    const auto slot = index->Put(between, 1);
    ASSERT_TRUE(slot.ok());
    check();
    EXPECT_EQ(SearchOrDie(*index, between, {})[0], (Hit{*slot, 0.0f, 1}));
  }
}

TEST(Index, ByteVectorsHaveHighRecall) {
  for (const Metric metric : {Metric::kL2, Metric::kManhattan}) {
    const auto index = MakeIndex(OptionsOf(64, metric));
    PutAll(*index, ByteVectors(2500, 64, 1));
    IndexAll(*index);
    EXPECT_GE(RecallAt10(*index, ByteVectors(100, 64, 2), 128), 0.98);
  }
}

TEST(Index, ScoresMatchMetricDefinitions) {
  EXPECT_EQ(ScoreOf(Metric::kL2, 9), 9);
  EXPECT_EQ(ScoreOf(Metric::kCosine, 0.25f), 0.75f);
  EXPECT_EQ(ScoreOf(Metric::kDot, -7), 7);
  EXPECT_EQ(ScoreOf(Metric::kManhattan, 9), 9);
  const auto index = MakeIndex(OptionsOf(3, Metric::kManhattan));
  ASSERT_TRUE(index->Put(std::vector<float>{1, -2, 3}, 0).ok());
  EXPECT_EQ(*index->Distance(std::vector<float>{0, 0, 0.5f}, 0), 5.5f);
}

TEST(Index, FindsTrueNeighborsInRealData) {
  const auto base = testing::FashionMnist("train", 10'000);
  const auto queries = testing::FashionMnist("t10k", 100);
  ASSERT_TRUE(base.ok()) << base.status();
  ASSERT_TRUE(queries.ok()) << queries.status();
  const auto index = MakeIndex(OptionsOf(static_cast<uint32_t>((*base)[0].size())));
  PutAll(*index, *base);
  IndexAll(*index);
  size_t found = 0;
  for (const auto& query : *queries) {
    std::vector<double> distances;
    for (const auto& vector : *base) {
      distances.push_back(testing::TrueDistance(Metric::kL2, query, vector));
    }
    std::vector<double> nearest(10);
    std::partial_sort_copy(distances.begin(), distances.end(), nearest.begin(), nearest.end());
    const SearchTrace trace;
    for (const Hit& hit : SearchOrDie(*index, query, {})) {
      found += distances[hit.slot] <= nearest.back();
    }
    EXPECT_STREQ(trace.plan(), "hnsw");
  }
  EXPECT_GE(static_cast<double>(found) / static_cast<double>(10 * queries->size()), 0.98);
}

TEST(Index, HandlesDimensionsWithDifferentScales) {
  // The scales of the dimensions differ by a factor of up to 1,000, but the dimensions with small
  // values still affect which neighbors are nearest.
  for (const Metric metric : kMetrics) {
    const std::vector<float> scales = {10.0f, 0.3f, 1.0f, 0.01f};
    const auto index = MakeIndex(OptionsOf(64, metric));
    PutAll(*index, ClusteredVectors(2500, 64, 1, 50, scales));
    IndexAll(*index);
    EXPECT_GE(RecallAt10(*index, ClusteredVectors(100, 64, 2, 50, scales), 128), 0.97)
        << MetricName(metric);
  }
}

TEST(Index, RetrainsQuantizerWhenDataDrifts) {
  const auto index = MakeIndex(OptionsOf(16));
  PutAll(*index, ClusteredVectors(1500, 16, 1));
  IndexAll(*index);
  // These vectors are far outside the trained ranges.
  const std::vector<float> scales = {100.0f};
  PutAll(*index, ClusteredVectors(3000, 16, 2, 50, scales));
  IndexAll(*index);
  EXPECT_GE(RecallAt10(*index, ClusteredVectors(100, 16, 3, 50, scales), 128), 0.97);
}

TEST(Index, CreateReportsWhichOptionIsInvalid) {
  const auto error_of = [](const HnswOptions& options) {
    const auto index = Hnsw::Create(options);
    EXPECT_EQ(ReasonOf(index.status()), Reason::kInvalidArgument);
    return std::string(index.status().message());
  };
  using ::testing::HasSubstr;
  EXPECT_THAT(error_of(OptionsOf(0)), HasSubstr("dimension"));
  EXPECT_THAT(error_of(OptionsOf(65'536)), HasSubstr("dimension"));
  HnswOptions options = OptionsOf(4);
  options.m = 1;
  EXPECT_THAT(error_of(options), HasSubstr("m is 1"));
  options.m = kMMax + 1;
  EXPECT_THAT(error_of(options), HasSubstr("m is"));
  options = OptionsOf(4);
  options.ef_construction = 0;
  EXPECT_THAT(error_of(options), HasSubstr("ef_construction"));
  options = OptionsOf(4);
  options.slots_max = kSlotsMax + 1;
  EXPECT_THAT(error_of(options), HasSubstr("slots_max"));
  EXPECT_THAT(error_of(OptionsOf(4, static_cast<Metric>(9))), HasSubstr("metric"));
  EXPECT_THAT(error_of(OptionsOf(4, Metric::kL2, static_cast<Quantization>(9))),
              HasSubstr("quantization"));
}

// On codes, the cosine distance is computed as half the squared L2 distance, which is correct only
// for unit vectors. Without special handling, a zero vector would be at distance 0.5 from every
// query instead of 1. The true neighbors here are farther than 0.5, so it would displace them.
TEST(Index, ZeroVectorsScoreZeroAndDisplaceNoNeighbors) {
  constexpr size_t kDimension = 64;
  Random random(5);
  const auto random_vector = [&] {
    std::vector<float> vector(kDimension);
    for (float& value : vector) value = static_cast<float>(random.Below(2001)) - 1000;
    return vector;
  };
  const std::vector<float> zero(kDimension);
  Vectors vectors;
  for (size_t i = 0; i < 1'500; ++i) vectors.push_back(i % 5 == 0 ? zero : random_vector());
  Vectors queries;
  for (size_t i = 0; i < 20; ++i) queries.push_back(random_vector());
  for (const Quantization quantization : {Quantization::kNone, Quantization::kSq8}) {
    const auto index = MakeIndex(OptionsOf(kDimension, Metric::kCosine, quantization));
    PutAll(*index, vectors);
    IndexAll(*index);
    EXPECT_GT(RecallAt10(*index, queries, 200), 0.85);
    EXPECT_EQ(*index->Distance(queries[0], 0), 1);
    SearchOptions options;
    options.k = 5;
    const std::vector<Hit> hits = SearchOrDie(*index, zero, options);
    ASSERT_EQ(hits.size(), 5u);
    for (const Hit& hit : hits) EXPECT_EQ(hit.distance, 1);
  }
}

TEST(Index, ErrorDescribesInvalidVector) {
  const auto index = MakeIndex(OptionsOf(3, Metric::kCosine));
  const auto error_of = [&](const std::vector<float>& vector) {
    return std::string(index->Put(vector, 0).status().message());
  };
  using ::testing::HasSubstr;
  EXPECT_THAT(error_of({1, 2}), HasSubstr("the vector has 2 dimensions, not 3"));
  EXPECT_THAT(error_of({1, kNan, 2}), HasSubstr("component 1 of the vector is not finite"));
  EXPECT_THAT(error_of({0, 1, -kInfinity}), HasSubstr("component 2 of the vector is not finite"));
  const auto search = index->Search(std::vector<float>{1, 2}, {});
  EXPECT_THAT(std::string(search.status().message()), HasSubstr("the query has 2 dimensions"));
}

TEST(Index, RejectedVectorLeavesIndexUnchanged) {
  const auto index = MakeIndex(OptionsOf(3, Metric::kCosine));
  PutAll(*index, ClusteredVectors(100, 3, 1));
  IndexAll(*index);
  const std::vector<float> query = {1, 2, 3};
  const auto before = SearchOrDie(*index, query, {});
  for (const auto& vector : Vectors{{1, 2}, {1, kNan, 2}}) {
    EXPECT_FALSE(index->Put(vector, 0).ok());
  }
  EXPECT_EQ(index->Stats().live_count, 100u);
  EXPECT_EQ(index->Stats().slot_count, 100u);
  EXPECT_EQ(index->Stats().unindexed_vector_count, 0u);
  EXPECT_EQ(SearchOrDie(*index, query, {}), before);
}

TEST(Index, RejectsPutUntilSlotsAreFreed) {
  HnswOptions options = OptionsOf(8);
  options.slots_max = 200;
  const auto index = MakeIndex(options);
  const auto slots = PutAll(*index, ClusteredVectors(200, 8, 1));
  IndexAll(*index);
  const std::vector<float> vector(8, 1.0f);
  for (int attempt = 0; attempt < 2; ++attempt) {
    const Status status = index->Put(vector, 7).status();
    EXPECT_EQ(ReasonOf(status), Reason::kOverloaded);
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("all of its 200 slots"));
  }
  EXPECT_EQ(index->Stats().live_count, 200u);
  EXPECT_EQ(index->Stats().slot_count, 200u);
  EXPECT_EQ(SearchOrDie(*index, vector, {}).size(), 10u);
  for (size_t i = 0; i < 50; ++i) index->Delete(slots[i]);
  EXPECT_EQ(ReasonOf(index->Put(vector, 7).status()), Reason::kOverloaded);
  ConsolidateAll(*index);
  const auto slot = index->Put(vector, 7);
  ASSERT_TRUE(slot.ok()) << slot.status();
  EXPECT_EQ(SearchOrDie(*index, vector, {})[0], (Hit{*slot, 0.0f, 7}));
}

TEST(Index, EfBelowKIsRaisedToK) {
  const auto index = MakeIndex(OptionsOf(16));
  PutAll(*index, ClusteredVectors(2000, 16, 1));
  IndexAll(*index);
  for (const auto& query : ClusteredVectors(20, 16, 2)) {
    SearchOptions options;
    options.k = 50;
    options.effort = {.ef = 50};
    const auto hits = SearchOrDie(*index, query, options);
    EXPECT_EQ(hits.size(), 50u);
    for (const uint32_t ef : {0u, 1u, 49u}) {
      options.effort = {.ef = ef};
      EXPECT_EQ(SearchOrDie(*index, query, options), hits) << ef;
    }
  }
}

TEST(Index, RejectsInvalidVectors) {
  const auto index = MakeIndex(OptionsOf(3, Metric::kCosine));
  const Vectors bad = {{}, {1, 2}, {1, 2, 3, 4}, {1, kNan, 2}, {kInfinity, 0, 0}};
  for (const auto& vector : bad) {
    EXPECT_EQ(ReasonOf(index->Put(vector, 0).status()), Reason::kInvalidArgument);
    EXPECT_EQ(ReasonOf(index->Search(vector, {}).status()), Reason::kInvalidArgument);
    EXPECT_EQ(ReasonOf(index->Distance(vector, 0).status()), Reason::kInvalidArgument);
  }
  EXPECT_EQ(index->Stats().slot_count, 0u);
  EXPECT_TRUE(MakeIndex(OptionsOf(3, Metric::kL2))->Put(std::vector<float>{0, 0, 0}, 0).ok());
  SearchOptions none;
  none.k = 0;
  EXPECT_EQ(ReasonOf(index->Search(std::vector<float>{1, 2, 3}, none).status()),
            Reason::kInvalidArgument);
}

TEST(Index, EmptyIndexFindsNothing) {
  const auto index = MakeIndex(OptionsOf(3));
  const std::vector<float> query = {1, 2, 3};
  for (const bool exact : {false, true}) {
    SearchOptions options;
    options.exact = exact;
    EXPECT_TRUE(SearchOrDie(*index, query, options).empty());
  }
  EXPECT_EQ(index->IndexPending(10), 0u);
  EXPECT_FALSE(index->Consolidate());
  EXPECT_EQ(ReasonOf(index->GetVector(0).status()), Reason::kPointNotFound);
  EXPECT_EQ(ReasonOf(index->Distance(query, 0).status()), Reason::kPointNotFound);
  EXPECT_EQ(index->Stats().live_count, 0u);
}

TEST(Index, EmptyIndexIsSmall) {
  EXPECT_LT(MakeIndex(OptionsOf(1536))->Stats().memory_bytes, 100'000u);
}

TEST(Index, ReturnsAllVectorsWhenKExceedsSize) {
  const auto index = MakeIndex(OptionsOf(8));
  PutAll(*index, ClusteredVectors(300, 8, 1));
  for (const size_t batch_size : {0, 100, 200}) {
    if (batch_size > 0) index->IndexPending(batch_size);
    for (const bool exact : {false, true}) {
      SearchOptions options;
      options.k = std::numeric_limits<uint32_t>::max();
      options.exact = exact;
      std::set<Slot> slots;
      for (const Hit& hit : SearchOrDie(*index, ClusteredVectors(1, 8, 2)[0], options)) {
        slots.insert(hit.slot);
      }
      EXPECT_EQ(slots.size(), 300u);
    }
  }
}

TEST(Index, BreaksTiesBySlot) {
  const auto index = MakeIndex(OptionsOf(2));
  PutAll(*index, Vectors(100, {1, 1}));
  IndexAll(*index);
  SearchOptions options;
  options.k = 100;
  const auto hits = SearchOrDie(*index, {1, 1}, options);
  ASSERT_EQ(hits.size(), 100u);
  for (Slot i = 0; i < 100; ++i) EXPECT_EQ(hits[i], (Hit{i, 0.0f, testing::LabelOf(i)}));
}

// If more than k vectors tie, the result contains the lowest labels, regardless of ef.
TEST(Index, BreaksTiesAtKthResultByLabel) {
  constexpr uint32_t kDimension = 16;
  for (const bool bytes : {true, false}) {
    for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
      Vectors vectors =
          bytes ? ByteVectors(2000, kDimension, 1) : ClusteredVectors(2000, kDimension, 1);
      const std::vector<float> same = vectors[0];
      vectors.resize(2300, same);
      const auto index = MakeIndex(OptionsOf(kDimension, Metric::kL2, quantization));
      std::vector<uint64_t> labels(vectors.size());
      std::iota(labels.begin(), labels.end(), 0);
      Random random(5);
      for (size_t i = labels.size(); i > 1; --i) std::swap(labels[i - 1], labels[random.Below(i)]);
      for (size_t i = 0; i < vectors.size(); ++i) {
        ASSERT_TRUE(index->Put(vectors[i], labels[i]).ok());
      }
      IndexAll(*index);
      for (const auto& [k, ef] :
           {std::pair(10u, 10u), {10u, 12u}, {10u, 64u}, {50u, 64u}, {100u, 64u}, {200u, 200u}}) {
        SearchOptions options;
        options.k = k;
        options.effort = {.ef = ef};
        options.label_less = std::less<>();
        const auto found = SearchOrDie(*index, same, options);
        options.exact = true;
        const auto expected = SearchOrDie(*index, same, options);
        EXPECT_EQ(found, expected) << "k " << k << ", ef " << ef << ", bytes " << bytes;
      }
    }
  }
}

TEST(Index, FilterWithoutMatchesReturnsNoHits) {
  const auto index = MakeIndex(OptionsOf(8));
  PutAll(*index, ClusteredVectors(500, 8, 1));
  IndexAll(*index);
  SearchOptions options;
  options.filter = [](Slot) { return false; };
  EXPECT_TRUE(SearchOrDie(*index, ClusteredVectors(1, 8, 2)[0], options).empty());
}

TEST(Index, ExpiredDeadlineAbortsSearch) {
  const auto index = MakeIndex(OptionsOf(8));
  PutAll(*index, ClusteredVectors(500, 8, 1));
  IndexAll(*index);
  Budget expired({.clock = &SystemRuntime(), .deadline = SystemRuntime().Now()});
  const BudgetScope scope(&expired);
  ASSERT_FALSE(CheckBudget().ok());
  for (const bool exact : {false, true}) {
    SearchOptions options;
    options.exact = exact;
    const auto hits = index->Search(ClusteredVectors(1, 8, 2)[0], options);
    EXPECT_EQ(ReasonOf(hits.status()), Reason::kDeadlineExceeded);
  }
}

TEST(Index, CancellationAbortsSearch) {
  const auto index = MakeIndex(OptionsOf(8));
  PutAll(*index, ClusteredVectors(5000, 8, 1));
  IndexAll(*index);
  const auto query = ClusteredVectors(1, 8, 2)[0];
  for (const bool exact : {false, true}) {
    std::atomic<bool> cancelled = false;
    Budget budget({.cancelled = &cancelled});
    const BudgetScope scope(&budget);
    SearchOptions options;
    options.effort = {.ef = 1000};
    options.exact = exact;
    EXPECT_EQ(SearchOrDie(*index, query, options).size(), options.k);
    // Cancel in mid-search from the filter, which runs on the searching thread.
    uint64_t checked = 0;
    options.filter = [&](Slot) {
      cancelled = ++checked > 1000;
      CheckBudget().IgnoreError();
      return false;
    };
    EXPECT_EQ(ReasonOf(index->Search(query, options).status()), Reason::kCancelled);
    EXPECT_LT(checked, 5000u);
  }
}

TEST(Index, QuantizerTrainingWaitsUntilItsCodesFitTheMemoryLimit) {
  uint64_t used_bytes = 1 << 30;
  MemoryGovernor memory(1 << 30, [&] { return used_bytes; });
  HnswOptions options = OptionsOf(8);
  options.memory = &memory;
  const auto index = MakeIndex(options);
  const Vectors vectors = ClusteredVectors(1100, 8, 1);
  PutAll(*index, vectors);
  IndexAll(*index);
  const CodeStore& codes = index->core().codes;
  EXPECT_EQ(codes.current(), nullptr);
  EXPECT_GT(testing::RecallAt10(*index, ClusteredVectors(10, 8, 2), 100), 0.9);
  used_bytes = 0;
  ASSERT_TRUE(index->Put(vectors[0], 1).ok());
  IndexAll(*index);
  EXPECT_NE(codes.current(), nullptr);
}

TEST(Index, SingleThreadedBuildIsDeterministic) {
  const Vectors vectors = ClusteredVectors(2000, 16, 1);
  const auto a = MakeIndex(OptionsOf(16));
  const auto b = MakeIndex(OptionsOf(16));
  for (const auto* index : {&a, &b}) {
    PutAll(**index, vectors);
    IndexAll(**index);
  }
  for (const auto& query : ClusteredVectors(50, 16, 2)) {
    SearchOptions options;
    options.effort = {.ef = 10};
    EXPECT_EQ(SearchOrDie(*a, query, options), SearchOrDie(*b, query, options));
  }
}

}  // namespace
}  // namespace vectron::index
