// Tests search on vectors and queries with magnitudes from 1e-30 to 1e15. The results are compared
// with distances computed in double precision.

#include <gtest/gtest.h>

#include <algorithm>
#include <cfloat>
#include <cmath>

#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::IndexAll;
using testing::SearchOrDie;
using testing::TrueDistance;
using testing::Vectors;

constexpr size_t kScaledDimension = 12;
constexpr uint32_t kK = 10;

struct MagnitudeCase {
  Metric metric;
  float vector_magnitude;
  float query_magnitude;
};

void PrintTo(const MagnitudeCase& c, std::ostream* out) {
  *out << "metric " << static_cast<int>(c.metric) << ", vector magnitude " << c.vector_magnitude
       << ", query magnitude " << c.query_magnitude;
}

Vectors Scaled(Vectors vectors, float factor) {
  for (auto& vector : vectors) {
    for (float& x : vector) x *= factor;
  }
  return vectors;
}

class Magnitudes : public ::testing::TestWithParam<MagnitudeCase> {
 protected:
  // Returns recall@kK. Also checks that the hits are sorted and that their distances are correct to
  // the extent that a float can represent them.
  double CheckedRecall(const Hnsw& index, const std::vector<float>& query) const {
    const Metric metric = GetParam().metric;
    std::vector<double> truth;
    for (const auto& vector : vectors_) truth.push_back(TrueDistance(metric, query, vector));
    std::vector<double> nearest = truth;
    std::sort(nearest.begin(), nearest.end());
    // The rounding error is absolute for cosine distance and relative for the other metrics.
    const auto rounding = [&](double x) {
      return metric == Metric::kCosine ? 1e-6 : std::abs(x) * 1e-4;
    };
    const auto hits = SearchOrDie(index, query, {.k = kK, .effort = {.ef = 100}});
    EXPECT_EQ(hits.size(), kK);
    size_t found = 0;
    for (size_t i = 0; i < hits.size(); ++i) {
      const double distance = truth[hits[i].slot];
      found += distance <= nearest[kK - 1] + rounding(nearest[kK - 1]);
      EXPECT_NEAR(hits[i].distance, distance, rounding(distance) + FLT_MIN);
      EXPECT_EQ(*index.Distance(query, hits[i].slot), hits[i].distance);
      if (i > 0) {
        EXPECT_GE(distance, truth[hits[i - 1].slot] - rounding(distance));
      }
    }
    return static_cast<double>(found) / kK;
  }

  const Vectors vectors_ =
      Scaled(testing::ClusteredVectors(1100, kScaledDimension, 1), GetParam().vector_magnitude);
  const Vectors queries_ =
      Scaled(testing::ClusteredVectors(15, kScaledDimension, 2), GetParam().query_magnitude);
};

TEST_P(Magnitudes, ReturnsNearestFirst) {
  for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
    HnswOptions options{.dimension = kScaledDimension,
                        .metric = GetParam().metric,
                        .quantization = quantization,
                        .m = 6,
                        .ef_construction = 30};
    const auto full_scan_index = testing::CreateOrDie(options);
    const auto graph_index = testing::MakeIndex(options);
    for (Hnsw* index : {full_scan_index.get(), graph_index.get()}) {
      testing::PutAll(*index, vectors_);
      IndexAll(*index);
    }
    double recall = 0;
    for (const auto& query : queries_) {
      EXPECT_EQ(CheckedRecall(*full_scan_index, query), 1);
      recall += CheckedRecall(*graph_index, query) / static_cast<double>(queries_.size());
    }
    EXPECT_GE(recall, 0.97);
  }
}

std::vector<MagnitudeCase> Cases() {
  std::vector<MagnitudeCase> cases;
  for (const Metric metric : kMetrics) {
    for (const float magnitude : {1e-30f, 1e-18f, 1.0f, 1e15f}) {
      cases.push_back({metric, magnitude, magnitude});
    }
  }
  for (const auto& [vectors, query] : {std::pair{1e-30f, 1e15f}, {1e15f, 1e-30f}, {1e-30f, 1.0f}}) {
    cases.push_back({Metric::kDot, vectors, query});
    cases.push_back({Metric::kCosine, vectors, query});
  }
  return cases;
}
INSTANTIATE_TEST_SUITE_P(All, Magnitudes, ::testing::ValuesIn(Cases()));

}  // namespace
}  // namespace vectron::index
