#include <gtest/gtest.h>

#include "index/common/search_trace.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

// A graph with few links, on data without clusters, needs many times the usual beam width.
class GraphRecallTargetTest : public ::testing::Test {
 protected:
  struct Result {
    double recall = 0;
    uint64_t compared_count = 0;
  };

  void Build(size_t cluster_count, uint32_t m) {
    testing::Vectors vectors = testing::ClusteredVectors(5'100, 24, 1, cluster_count);
    queries_.assign(vectors.end() - 100, vectors.end());
    vectors.resize(5'000);
    index_ = testing::MakeIndex({.dimension = 24, .m = m, .ef_construction = 60});
    testing::PutAll(*index_, vectors);
    testing::IndexAll(*index_);
  }

  Result Run(const SearchOptions& options, const char* plan) const {
    SearchOptions exact = options;
    exact.exact = true;
    Result result;
    for (const std::vector<float>& query : queries_) {
      const float distance_max = testing::SearchOrDie(*index_, query, exact).back().distance;
      const SearchTrace trace;
      for (const Hit& hit : testing::SearchOrDie(*index_, query, options))
        result.recall += hit.distance <= distance_max ? 1 : 0;
      EXPECT_STREQ(trace.plan(), plan);
      result.compared_count += trace.compared_count();
    }
    result.recall /= static_cast<double>(options.k * queries_.size());
    return result;
  }

  testing::Vectors queries_;
  std::unique_ptr<Hnsw> index_;
};

TEST_F(GraphRecallTargetTest, BeamGrowsUntilTheTargetIsMet) {
  Build(/*cluster_count=*/1, /*m=*/4);
  const uint32_t usual_width = Effort{.recall = 0.95}.Width(10);
  ASSERT_LT(Run({.effort = {.ef = usual_width}}, "hnsw").recall, 0.85);
  for (const uint32_t k : {1, 10, 50}) {
    uint64_t previous_count = 0;
    for (const double target : {0.8, 0.95, 0.99}) {
      const Result result = Run({.k = k, .effort = {.recall = target}}, "hnsw");
      EXPECT_GE(result.recall, target - 0.02) << k << " " << target;
      EXPECT_GT(result.compared_count, previous_count) << k << " " << target;
      previous_count = result.compared_count;
    }
  }
}

TEST_F(GraphRecallTargetTest, FilteredSearchesMeetTheTarget) {
  Build(/*cluster_count=*/1, /*m=*/6);
  SearchOptions options{.effort = {.recall = 0.95},
                        .filter = [](Slot slot) { return slot % 4 != 0; },
                        .filter_plan = FilterPlan::kInline};
  EXPECT_GE(Run(options, "hnsw_inline_filter").recall, 0.93);
  options.filter = [](Slot slot) { return slot % 3 == 0; };
  options.filter_plan = FilterPlan::kTwoHop;
  EXPECT_GE(Run(options, "hnsw_two_hop").recall, 0.93);
}

// The search of such a graph improves so slowly that few of its results look late.
TEST_F(GraphRecallTargetTest, ACheaplyBuiltGraphMeetsTheTargetOnHardData) {
  const auto data = testing::GenerateDataset("hubs", 8'000, 100, 1).value();
  index_ = testing::MakeIndex(
      {.dimension = static_cast<uint32_t>(data.dimension), .m = 6, .ef_construction = 16});
  for (size_t i = 0; i < data.count(); ++i) ASSERT_TRUE(index_->Put(data.Row(i), i).ok());
  testing::IndexAll(*index_);
  for (size_t i = 0; i < 100; ++i)
    queries_.emplace_back(data.Query(i).begin(), data.Query(i).end());
  for (const double target : {0.8, 0.9, 0.95})
    EXPECT_GE(Run({.effort = {.recall = target}}, "hnsw").recall, target - 0.02) << target;
}

TEST_F(GraphRecallTargetTest, EasySearchesStopEarly) {
  Build(/*cluster_count=*/50, /*m=*/16);
  const Result result = Run({.effort = {.recall = 0.9}}, "hnsw");
  EXPECT_GE(result.recall, 0.9);
  EXPECT_LT(result.compared_count, Run({.effort = {.ef = 64}}, "hnsw").compared_count);
}

}  // namespace
}  // namespace vectron::index
