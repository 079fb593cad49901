// Tests that searching 8-bit quantized codes gives the same recall as searching float vectors, on
// adversarial data. An operation for which the codes are too imprecise is repeated on the floats.
// The "fallback rate" is the fraction of operations that are repeated.

#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <limits>
#include <ostream>

#include "index/hnsw/quantization_noise.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::IndexAll;
using testing::MakeIndex;
using testing::Normal;
using testing::PutAll;
using testing::RecallAt10;
using testing::Vectors;

Vectors Gaussian(size_t count, size_t dimension, uint64_t seed, double deviation = 1,
                 double mean = 0) {
  Random random(seed);
  Vectors vectors(count, std::vector<float>(dimension));
  for (auto& vector : vectors) {
    for (float& x : vector) x = static_cast<float>(mean + deviation * Normal(random));
  }
  return vectors;
}

void Scale(std::vector<float>& vector, double factor) {
  for (float& x : vector) x = static_cast<float>(x * factor);
}

Vectors Concat(Vectors first, const Vectors& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

Vectors IdenticalVectors(size_t count, size_t dimension, float value) {
  return Vectors(count, std::vector<float>(dimension, value));
}

struct Data {
  Vectors vectors;
  Vectors queries;
};

struct Case {
  std::string name;
  Metric metric;
  std::function<Data()> make;
  // Pending vectors are inserted into the graph after every `index_every` calls to Put, as on a
  // server whose indexing keeps up with writes. If 0, they are inserted only at the end.
  size_t index_every = 0;
};

void PrintTo(const Case& test_case, std::ostream* out) { *out << test_case.name; }

constexpr size_t kDimension = 24;
constexpr size_t kCount = 2500;

Data OneOutlier(double factor) {
  Data data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)};
  Scale(data.vectors[17], factor);
  return data;
}

Data CommonOffset(double spread) {
  return {Gaussian(kCount, kDimension, 1, spread, 1), Gaussian(50, kDimension, 2, spread, 1)};
}

Data LognormalNorms() {
  Data data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)};
  Random random(3);
  for (auto& vector : data.vectors) Scale(vector, std::exp(Normal(random)));
  return data;
}

Data WideDimensionAndOutlier() {
  Data data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)};
  for (auto& vector : data.vectors) vector[0] *= 1e6f;
  for (auto& query : data.queries) query[0] *= 1e6f;
  data.vectors[17][5] = 1e9f;
  return data;
}

const Case kCases[] = {
    {"Plain", Metric::kL2,
     [] { return Data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)}; }},
    {"OneOutlier", Metric::kL2, [] { return OneOutlier(1e6); }},
    {"OneOutlierDot", Metric::kDot, [] { return OneOutlier(1e6); }},
    {"LateOutlierDot", Metric::kDot,
     [] {
       Data data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)};
       for (size_t i = kCount - 20; i < kCount; ++i) Scale(data.vectors[i], 20);
       return data;
     },
     1100},
    {"CommonOffset01", Metric::kCosine, [] { return CommonOffset(.01); }},
    {"CommonOffset03", Metric::kCosine, [] { return CommonOffset(.03); }},
    {"LognormalNorms", Metric::kDot, LognormalNorms},
    {"LognormalNormsIndexedIncrementally", Metric::kDot, LognormalNorms, 100},
    {"SmallThenLargeVariance", Metric::kL2,
     [] {
       return Data{Concat(Gaussian(1200, kDimension, 1, .01), Gaussian(kCount, kDimension, 3)),
                   Gaussian(50, kDimension, 2)};
     },
     1100},
    {"IdenticalThenOthers", Metric::kL2,
     [] {
       return Data{Concat(IdenticalVectors(1500, kDimension, 1), Gaussian(1500, kDimension, 3)),
                   Gaussian(50, kDimension, 2)};
     },
     1100},
    {"IdenticalThenFewOthers", Metric::kL2,
     [] {
       return Data{Concat(IdenticalVectors(2500, kDimension, 100), Gaussian(100, kDimension, 3)),
                   Gaussian(50, kDimension, 2)};
     },
     1100},
    {"WideDimensionAndOutlier", Metric::kL2, WideDimensionAndOutlier},
    {"QueriesNearTinyVectors", Metric::kL2,
     [] {
       return Data{
           Concat(Gaussian(1200, kDimension, 1, 1e-3), Gaussian(kCount, kDimension, 3, 100, 500)),
           Gaussian(50, kDimension, 2, 1e-3)};
     }},
    {"PlainManhattan", Metric::kManhattan,
     [] { return Data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2)}; }},
    {"OneOutlierManhattan", Metric::kManhattan, [] { return OneOutlier(1e6); }},
    {"CommonOffsetManhattan", Metric::kManhattan, [] { return CommonOffset(.01); }},
    {"SmallThenLargeVarianceManhattan", Metric::kManhattan,
     [] {
       return Data{Concat(Gaussian(1200, kDimension, 1, .01), Gaussian(kCount, kDimension, 3)),
                   Gaussian(50, kDimension, 2)};
     },
     1100},
    {"WideDimensionAndOutlierManhattan", Metric::kManhattan, WideDimensionAndOutlier},
    {"QueriesFarFromAll", Metric::kL2,
     [] { return Data{Gaussian(kCount, kDimension, 1), Gaussian(50, kDimension, 2, 100)}; }},
};

TEST(QuantizationNoise, EstimatesBiasNoiseAndRecallLoss) {
  // Each exact distance is the approximate distance plus a bias of 10 and noise of +1 or -1.
  std::vector<float> approximate;
  std::vector<float> exact;
  for (int i = 0; i < 40; ++i) {
    approximate.push_back(static_cast<float>(2 * i));
    exact.push_back(static_cast<float>(2 * i + 10 + (i % 2 == 0 ? 1 : -1)));
  }
  const QuantizationNoise noise(exact.data(), approximate.data(), approximate.size());
  EXPECT_NEAR(noise.Debias(6), 16, 1e-6);
  EXPECT_NEAR(noise.deviation(), 1.25, 0.01);
  EXPECT_EQ(noise.ExpectedRecallLoss(exact.data(), 10, std::numeric_limits<float>::infinity()), 0);
  EXPECT_LT(noise.ExpectedRecallLoss(exact.data(), 10, 78), 1e-6);
  // The search drops candidates beyond the approximate distance 6, which corresponds to the exact
  // distance 16. A vector at that distance is therefore missed with probability 0.5.
  const float at_bound = 16;
  EXPECT_NEAR(noise.ExpectedRecallLoss(&at_bound, 1, 6), 0.5, 1e-6);
}

TEST(FallbackTracker, DisablesCodesAtHighFallbackRateAndRecovers) {
  FallbackTracker fallback_tracker;
  EXPECT_TRUE(fallback_tracker.ShouldTryCodes(0.02));
  for (int i = 0; i < 200; ++i) fallback_tracker.RecordFallback(true);
  EXPECT_GT(fallback_tracker.fallback_rate(), 0.9);
  int tries = 0;
  for (int i = 0; i < 160; ++i) tries += fallback_tracker.ShouldTryCodes(0.5);
  EXPECT_EQ(tries, 10);
  for (int i = 0; i < 500; ++i) fallback_tracker.RecordFallback(false);
  EXPECT_TRUE(fallback_tracker.ShouldTryCodes(0.02));
}

class QuantizedVersusFloat : public ::testing::TestWithParam<Case> {};

INSTANTIATE_TEST_SUITE_P(Recall, QuantizedVersusFloat, ::testing::ValuesIn(kCases),
                         [](const auto& info) { return info.param.name; });

// Returns recall@10. A hit that ties with the tenth nearest counts as correct.
double Recall(const Hnsw& index, const Vectors& queries, uint32_t ef) {
  size_t found = 0;
  for (const auto& query : queries) {
    SearchOptions options;
    options.effort = {.ef = ef};
    const auto hits = testing::SearchOrDie(index, query, options);
    options.exact = true;
    const float last = testing::SearchOrDie(index, query, options).back().distance;
    for (const Hit& hit : hits) found += hit.distance <= last;
  }
  return static_cast<double>(found) / static_cast<double>(10 * queries.size());
}

std::unique_ptr<Hnsw> Build(const Case& test_case, const Data& data, Quantization quantization) {
  HnswOptions options;
  options.dimension = static_cast<uint32_t>(data.vectors[0].size());
  options.metric = test_case.metric;
  options.quantization = quantization;
  options.ef_construction = 100;
  auto index = MakeIndex(options);
  for (size_t i = 0; i < data.vectors.size(); ++i) {
    EXPECT_TRUE(index->Put(data.vectors[i], i).ok());
    if (test_case.index_every != 0 && (i + 1) % test_case.index_every == 0) IndexAll(*index);
  }
  return index;
}

TEST_P(QuantizedVersusFloat, HaveSimilarRecall) {
  const Case& test_case = GetParam();
  const Data data = test_case.make();
  const auto codes = Build(test_case, data, Quantization::kSq8);
  const auto floats = Build(test_case, data, Quantization::kNone);
  // Some or all vectors are still unindexed and are scanned.
  EXPECT_GE(Recall(*codes, data.queries, 64), Recall(*floats, data.queries, 64) - 0.02);
  IndexAll(*codes);
  IndexAll(*floats);
  for (const uint32_t ef : {64u, 256u}) {
    const double float_recall = Recall(*floats, data.queries, ef);
    const double quantized_recall = Recall(*codes, data.queries, ef);
    EXPECT_GE(quantized_recall, float_recall - 0.02) << ef;
  }
}

TEST(Recall, StatsReportFallbackRate) {
  const auto fallback_rate = [](const Case& test_case) {
    const auto index = Build(test_case, test_case.make(), Quantization::kSq8);
    IndexAll(*index);
    return index->Stats().fallback_rate;
  };
  EXPECT_LT(fallback_rate(kCases[0]), 0.1);
  const Case outlier{"", Metric::kDot, [] { return OneOutlier(1e6); }, 0};
  EXPECT_GT(fallback_rate(outlier), 0.02);
}

// Uses real vectors with a different scale and offset per dimension, so that the quantizer can
// neither store the components losslessly as bytes nor use the same step for all dimensions.
TEST(Recall, QuantizationKeepsRecallOnRealDataWithMixedScales) {
  const auto base = testing::FashionMnist("train", 4000);
  const auto queries = testing::FashionMnist("t10k", 100);
  ASSERT_TRUE(base.ok()) << base.status();
  ASSERT_TRUE(queries.ok()) << queries.status();
  // Orders of magnitude between the widest dimension and the narrowest.
  for (const double orders : {1.0, 4.0}) {
    const auto scaled = [&](Vectors vectors) {
      for (auto& vector : vectors) {
        for (size_t d = 0; d < vector.size(); ++d) {
          const double part =
              static_cast<double>(d * 37 % vector.size()) / static_cast<double>(vector.size() - 1);
          const double scale = std::pow(10, orders * (part - 0.5));
          vector[d] = static_cast<float>((vector[d] + 30 * static_cast<double>(d % 5)) * scale);
        }
      }
      return vectors;
    };
    for (const Metric metric : kMetrics) {
      const Data data{scaled(*base), scaled(*queries)};
      const Case test_case{"", metric, {}, 0};
      const auto codes = Build(test_case, data, Quantization::kSq8);
      const auto floats = Build(test_case, data, Quantization::kNone);
      IndexAll(*codes);
      IndexAll(*floats);
      for (const uint32_t ef : {32u, 64u, 128u}) {
        EXPECT_GE(testing::RecallAt10(*codes, data.queries, ef),
                  testing::RecallAt10(*floats, data.queries, ef) - 0.01)
            << MetricName(metric) << ", " << orders << " orders, ef " << ef;
      }
      EXPECT_LT(codes->Stats().fallback_rate, 0.1) << MetricName(metric) << ", " << orders;
    }
  }
}

// Returns vectors around a center that spirals away from the origin.
Vectors Drifted(size_t count, uint64_t seed, size_t step) {
  Vectors vectors = Gaussian(count, kDimension, seed);
  const double time = static_cast<double>(step);
  for (auto& vector : vectors) {
    for (size_t d = 0; d < kDimension; ++d) {
      vector[d] += static_cast<float>(2 * time * std::cos(time / 4 + static_cast<double>(d)));
    }
  }
  return vectors;
}

TEST(Recall, RetrainsWhenDataDrifts) {
  constexpr size_t kSteps = 12;
  for (const Metric metric : kMetrics) {
    Data data;
    for (size_t step = 0; step < kSteps; ++step) {
      data.vectors = Concat(std::move(data.vectors), Drifted(500, 10 + step, step));
    }
    // Query the final position of the data.
    data.queries = Drifted(50, 2, kSteps - 1);
    const Case test_case{"", metric, {}, 500};
    const auto codes = Build(test_case, data, Quantization::kSq8);
    const auto floats = Build(test_case, data, Quantization::kNone);
    IndexAll(*codes);
    IndexAll(*floats);
    EXPECT_GE(Recall(*codes, data.queries, 64), Recall(*floats, data.queries, 64) - 0.02)
        << MetricName(metric);
    // Check that the recall comes from the codes and not from falling back to floats.
    for (int i = 0; i < 3; ++i) Recall(*codes, data.queries, 64);
    EXPECT_LT(codes->Stats().fallback_rate, 0.1) << MetricName(metric);
  }
}

// Replaces all vectors with ones that the trained quantizer encodes poorly. In the first case, they
// occupy a tiny part of its value ranges. In the second, they are out of range in one dimension.
TEST(Recall, RetrainsWhenFallbackRateIsHigh) {
  constexpr size_t kCount = 2000;
  const auto narrow = [](size_t count, uint64_t seed) {
    Vectors vectors = Gaussian(count, kDimension, seed);
    for (auto& vector : vectors) {
      for (float& x : vector) x *= 0.001f;
    }
    return vectors;
  };
  const auto shifted_in_one_dimension = [](size_t count, uint64_t seed) {
    constexpr size_t kManyDimensions = 256;
    Vectors vectors = Gaussian(count, kManyDimensions, seed);
    for (auto& vector : vectors) vector[3] = 300 + 100 * vector[3];
    return vectors;
  };
  const auto fallback_rate_after_replacing = [&](const Vectors& before, const Vectors& after) {
    const auto index = MakeIndex({.dimension = static_cast<uint32_t>(after[0].size())});
    std::vector<Slot> slots = PutAll(*index, before);
    IndexAll(*index);
    // The second round writes the same vectors again.
    for (int round = 0; round < 2; ++round) {
      for (size_t i = 0; i < after.size(); ++i) {
        testing::Replace(*index, &slots[i], after[i], i);
        if (i % 100 == 0) IndexAll(*index);
      }
      IndexAll(*index);
      testing::ConsolidateAll(*index);
    }
    Recall(*index, Vectors(after.begin(), after.begin() + 100), 64);
    return index->Stats().fallback_rate;
  };
  EXPECT_LT(fallback_rate_after_replacing(Gaussian(kCount, kDimension, 1), narrow(kCount, 2)), 0.1);
  EXPECT_LT(
      fallback_rate_after_replacing(Gaussian(kCount, 256, 3), shifted_in_one_dimension(kCount, 4)),
      0.1);
}

// The quantizer is first trained on integer values, which it stores losslessly. The later vectors
// have one non-integer component out of 128. That is too few for the usual retraining trigger,
// which requires 1% of all components to be out of range. The quantizer must be retrained anyway,
// because that one component is what distinguishes these vectors.
TEST(Recall, RetrainsWhenIntegerDataIsFollowedByFractions) {
  Random random(3);
  const auto sparse = [&](size_t count, bool integer_values) {
    Vectors vectors(count, std::vector<float>(128));
    for (auto& vector : vectors) {
      for (float& x : vector) x = random.Below(20) == 0 ? 1.0f : 0.0f;
      vector[0] = integer_values ? 1.0f : static_cast<float>(8 * random.Uniform());
    }
    return vectors;
  };
  const auto index = MakeIndex({.dimension = 128, .m = 8, .ef_construction = 50});
  PutAll(*index, sparse(1500, true));
  IndexAll(*index);  // Trains the quantizer.
  for (int i = 0; i < 3; ++i) {
    PutAll(*index, sparse(2000, false));
    IndexAll(*index);
  }
  Recall(*index, sparse(200, false), 64);
  EXPECT_LT(index->Stats().fallback_rate, 0.02);
}

// A search must be able to leave a cluster of identical vectors and reach the surrounding nodes.
TEST(Recall, SearchEscapesClusterOfIdenticalVectors) {
  for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
    const Case test_case{"", Metric::kL2, {}, 0};
    const Data data{Concat(IdenticalVectors(1000, 32, 1), Gaussian(3000, 32, 1)),
                    Gaussian(50, 32, 2)};
    const auto index = Build(test_case, data, quantization);
    IndexAll(*index);
    EXPECT_GE(Recall(*index, data.queries, 64), 0.95);
    EXPECT_GE(Recall(*index, data.queries, 512), 0.98);
    EXPECT_EQ(Recall(*index, IdenticalVectors(1, 32, 1), 64), 1);
  }
}

// Few links lead to a distant cluster. They are the longest links, so they are the first to be
// pruned when a neighbor list overflows.
TEST(Recall, FindsDistantCluster) {
  constexpr size_t kCount = 20'000;
  constexpr size_t kClusterStride = 333;
  Vectors vectors = ClusteredVectors(kCount, 32, 5, /*cluster_count=*/1);
  Vectors distant_cluster;
  for (size_t i = 0; i < kCount; ++i) {
    vectors[i][0] *= 0.1f;
    if (i % kClusterStride != 1) continue;
    vectors[i][0] = 100;
    distant_cluster.push_back(vectors[i]);
  }
  HnswOptions options;
  options.dimension = 32;
  const auto index = MakeIndex(options);
  PutAll(*index, vectors);
  IndexAll(*index);
  // This relies on pruning leaving part of each neighbor list empty, so that new links are not
  // pruned immediately (see kSlackDivisor in graph/graph_builder.cc).
  EXPECT_GE(RecallAt10(*index, distant_cluster, 128), 0.75);
}

}  // namespace
}  // namespace vectron::index
