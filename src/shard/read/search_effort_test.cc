#include "shard/read/search_effort.h"

#include <gtest/gtest.h>

namespace vectron::shard {
namespace {

TEST(ResolveEffortTest, QueryTakesPrecedenceAndIsNotDividedAmongShards) {
  model::SearchParams params;
  params.set_recall(0.5);
  EXPECT_EQ(ResolveEffort(params, 400, 4), index::Effort{.recall = 0.5});
  params.clear_recall();
  params.set_ef(33);
  EXPECT_EQ(ResolveEffort(params, 400, 4), index::Effort{.ef = 33});
}

TEST(ResolveEffortTest, EfSearchIsDividedAmongShards) {
  EXPECT_EQ(ResolveEffort({}, 400, 4), index::Effort{.ef = 200});
}

TEST(ResolveEffortTest, DefaultLeavesTheChoiceToTheIndex) {
  EXPECT_EQ(ResolveEffort({}, 100, 4), (index::Effort{.ef = 50, .recall = kDefaultRecall}));
}

}  // namespace
}  // namespace vectron::shard
