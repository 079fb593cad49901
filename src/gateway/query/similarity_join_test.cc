#include "gateway/query/similarity_join.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <set>

#include "base/budget.h"
#include "base/random.h"
#include "gateway/query/vector_math.h"

namespace vectron::gateway {
namespace {

class SimilarityJoinTest : public ::testing::TestWithParam<Metric> {
 protected:
  static constexpr size_t kCount = 150;
  static constexpr uint32_t kDimension = 7;

  // One vector is far from the others if `outlier` is large, which makes the codes coarse.
  SimilarityJoin MakeJoin(float outlier) {
    Random random(1);
    vectors_.assign(kCount, {});
    std::vector<const float*> pointers;
    for (QueryVector& vector : vectors_) {
      const float scale = pointers.size() == 9 ? outlier : pointers.size() == 20 ? 0 : 1;
      for (size_t d = 0; d < kDimension; ++d)
        vector.values.push_back(scale * static_cast<float>(random.Uniform() - 0.3));
      if (GetParam() == Metric::kCosine) Normalize(vector.values);
      pointers.push_back(vector.values.data());
    }
    return SimilarityJoin(GetParam(), kDimension, pointers);
  }

  float Exact(size_t a, size_t b) const {
    VectorConfig config;
    config.dimension = kDimension;
    config.metric = GetParam();
    return Similarity(config, vectors_[a], vectors_[b]);
  }

  std::vector<QueryVector> vectors_;
};

TEST_P(SimilarityJoinTest, BlocksYieldEachPairAboveTheThresholdOnce) {
  for (const float outlier : {1.0F, 60.0F, 1e9F}) {
    const SimilarityJoin join = MakeJoin(outlier);
    std::vector<std::pair<float, std::pair<size_t, size_t>>> all;
    for (size_t a = 0; a < kCount; ++a) {
      for (size_t b = a + 1; b < kCount; ++b) all.push_back({Exact(a, b), {a, b}});
    }
    std::sort(all.rbegin(), all.rend());
    constexpr size_t kWanted = 400;
    std::multiset<std::pair<size_t, size_t>> expected;
    for (size_t i = 0; i < kWanted; ++i) expected.insert(all[i].second);
    const std::vector<float> thresholds(kCount, (all[kWanted - 1].first + all[kWanted].first) / 2);

    std::multiset<std::pair<size_t, size_t>> found;
    const auto visit = [&](size_t a, size_t b, float similarity) {
      found.emplace(a, b);
      EXPECT_NEAR(similarity, Exact(a, b), 1e-4 * (1 + std::abs(similarity)));
    };
    const SimilarityJoin::Range blocks[] = {{0, 3}, {3, 70}, {70, kCount}};
    for (const auto rows : blocks) {
      for (const auto columns : blocks)
        ASSERT_TRUE(join.ForEachPair(rows, columns, thresholds, visit).ok());
    }
    EXPECT_EQ(found, expected) << outlier;
  }
}

TEST_P(SimilarityJoinTest, StopsWhenTheBudgetRunsOut) {
  const SimilarityJoin join = MakeJoin(1);
  const std::vector<float> thresholds(kCount, -HUGE_VALF);
  Budget budget({.work_max = 1'000});
  const BudgetScope scope(&budget);
  const Status status =
      join.ForEachPair({0, kCount}, {0, kCount}, thresholds, [](size_t, size_t, float) {});
  EXPECT_EQ(ReasonOf(status), Reason::kLimitExceeded);
}

INSTANTIATE_TEST_SUITE_P(AllMetrics, SimilarityJoinTest, ::testing::ValuesIn(kMetrics));

}  // namespace
}  // namespace vectron::gateway
