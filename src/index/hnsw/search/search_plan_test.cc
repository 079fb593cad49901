#include "index/hnsw/search/search_plan.h"

#include <gtest/gtest.h>

namespace vectron::index {
namespace {

// Plans searches of a million vectors of 128 dimensions, unless a test changes that.
class SearchPlanner : public ::testing::Test {
 protected:
  SearchPlan Plan() const { return PlanSearch(index_, search_, facts_); }
  SearchPlan PlanWithMatches(uint64_t matches) {
    facts_.matches = matches;
    return Plan();
  }
  void SetVectorCount(uint64_t count) {
    facts_.live_count = facts_.slot_count = facts_.node_count = count;
  }

  HnswOptions index_{.dimension = 128};
  SearchOptions search_{.effort = {.ef = 128}};
  SearchFacts facts_{.k = 10,
                     .live_count = 1'000'000,
                     .slot_count = 1'000'000,
                     .node_count = 1'000'000,
                     .precision = Precision::kEightBit,
                     .row_bytes = 128,
                     .has_bitmap_filter = true};
};

TEST_F(SearchPlanner, ScansSmallIndexesAndHugeResults) {
  EXPECT_FALSE(Plan().is_scan);
  facts_.k = 100'000;
  EXPECT_TRUE(Plan().is_scan);
  facts_.k = 10;
  SetVectorCount(30'000);
  EXPECT_TRUE(Plan().is_scan);
  search_.shard_count = 4;
  EXPECT_FALSE(Plan().is_scan);
}

TEST_F(SearchPlanner, ChoosesTheFilterStrategyBySelectivity) {
  EXPECT_TRUE(PlanWithMatches(0).is_scan);
  EXPECT_TRUE(PlanWithMatches(1'000).is_scan);
  EXPECT_EQ(PlanWithMatches(10'000).two_hop_ef, 0u) << "too few matches to be connected";
  EXPECT_EQ(PlanWithMatches(200'000).two_hop_ef, 128u);
  EXPECT_GT(PlanWithMatches(950'000).inline_nodes_min, 0u);
}

TEST_F(SearchPlanner, WidensTheBeamForFewDistantMatches) {
  EXPECT_EQ(PlanWithMatches(200'000).far_two_hop_ef, 256u);
  EXPECT_EQ(PlanWithMatches(500'000).far_two_hop_ef, 128u);
}

TEST_F(SearchPlanner, ProbesNearTheQueryOnlyBeforeAnExpensiveStrategy) {
  facts_.has_bitmap_filter = false;
  EXPECT_GT(PlanWithMatches(10'000).inline_nodes_min, 0u);
  SetVectorCount(100'000'000);
  EXPECT_EQ(PlanWithMatches(10'000).inline_nodes_min, search_.effort.ef);
  SetVectorCount(45'000);
  EXPECT_TRUE(PlanWithMatches(200).is_scan);
}

TEST_F(SearchPlanner, WideningOnLowBitCodesEndsAndAllowsNoMoreReads) {
  index_.quantization = Quantization::kRabitq1;
  facts_.precision = Precision::kLowBit;
  const SearchPlan first = Plan();
  EXPECT_TRUE(first.can_widen);
  facts_.widenings = 2;
  const SearchPlan last = Plan();
  EXPECT_FALSE(last.can_widen);
  EXPECT_GT(last.ef, first.ef);
  EXPECT_EQ(last.rescore_limit, first.rescore_limit);
}

}  // namespace
}  // namespace vectron::index
